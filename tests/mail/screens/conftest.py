from tests.support.screens.fixtures import one_time_zone, patient_pilot, svg, txt

__all__ = ["one_time_zone", "patient_pilot", "svg", "txt"]
