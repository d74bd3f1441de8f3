"""The screens of past conversations and of finished work."""
