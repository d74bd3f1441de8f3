"""What checks and mends a set-up: the doctor, services, script names."""
