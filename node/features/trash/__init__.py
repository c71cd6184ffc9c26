"""The trash: deleted posts, uploads and albums that their owners can restore for some days."""
