name: Report a fault
description: Something does not work as the manual says.
labels: [bug]
body:
  - type: textarea
    id: steps
    attributes:
      label: What did you do?
      description: The keys or commands, and the agent that you used. Leave out anything private.
    validations:
      required: true
  - type: textarea
    id: result
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: report
    attributes:
      label: The output of `sot-tui doctor --report`
      description: It has versions and the places of recent errors. It has no prompts, messages or secrets.
      render: text
    validations:
      required: true
