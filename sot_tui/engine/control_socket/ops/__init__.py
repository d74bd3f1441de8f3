"""The request handlers ("ops") of the control socket. `table` maps op names to handlers."""
