"""Reports, cases, decisions and appeals, and legal holds."""
