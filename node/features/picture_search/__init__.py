"""Search by what a picture shows."""
