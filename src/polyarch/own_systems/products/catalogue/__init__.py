"""One module or package for each product.  All are imported together, so they import clients only on use."""
