"""One module for each product.  All are imported together, so they import client libraries only on use."""
