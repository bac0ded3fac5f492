"""The catalogue: a folder for each family, and a file or package for each architecture."""
