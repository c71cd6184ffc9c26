"""What archives contain of the rows of this feature."""
