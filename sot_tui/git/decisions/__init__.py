"""Makes the user's acceptances and rejections hold in git: what they cover, what they forbid, and the way on."""
