name: Feature request
description: Suggest a feature, an integration or an improvement to the manual.
labels: [enhancement]
body:
  - type: textarea
    id: problem
    attributes:
      label: Problem
      description: What are you trying to do, and how do you work around it today?
    validations:
      required: true
  - type: textarea
    id: proposal
    attributes:
      label: Proposal
      description: What should keyward do? If AWS has this feature, link to its documentation.
