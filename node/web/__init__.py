"""What all pages share: layout, scripts, styles and translations."""
