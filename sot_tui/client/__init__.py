"""The client side of the daemon protocol: requests, endpoints, and routes to other machines."""
