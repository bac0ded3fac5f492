"""Sphinx's settings for the site, which ``make docs`` builds without a network."""

project = "Polyarch"
copyright = "The Polyarch authors"
extensions = ["myst_parser"]
html_theme = "furo"
html_title = "Polyarch"
html_extra_path = ["extra"]
html_css_files = ["site.css"]
html_static_path = ["static"]
html_copy_source = False
exclude_patterns = ["extra"]
smartquotes = False  # they turn --option into a dash
myst_heading_anchors = 3
myst_enable_extensions = ["html_image"]
suppress_warnings = [
    "myst.header",
    "toc.not_included",
]  # answers begin at the third level; new pages are found
