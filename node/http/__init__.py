"""What handlers use: routes, requests, checks and pagination."""
