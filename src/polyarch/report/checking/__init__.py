"""Reports on checks of protocols, programs, stores and histories."""
