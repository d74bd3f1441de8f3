"""What lies over another screen and asks something."""
