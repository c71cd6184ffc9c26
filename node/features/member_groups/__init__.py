"""Groups of members, such as classes and sections."""
