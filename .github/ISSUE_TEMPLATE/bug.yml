name: Bug report
description: Tidemark or one of its clients does not do what the manual says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >
        This report is public. Report a vulnerability privately instead, with "Report a vulnerability" on the Security tab.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Include the whole error message.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: How can it be reproduced?
      description: Give the commands or a short program. If a test failed, give the seed or the `REPLAY` line that it printed.
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: >
        Give the output of `tidemark --version`, the operating system and processor, the storage engine, the number of nodes,
        and the language and version of your client.
    validations:
      required: true
  - type: textarea
    id: bundle
    attributes:
      label: Debug bundle
      description: >
        Run `tidemark debug bundle`, and attach the file `tidemark-debug.tar.gz`. It has the status, configuration, metrics and
        recent logs of all nodes. It has no events and no credentials, but it does have addresses and the names of users and
        boundaries, so read it before you attach it. If no node responds, paste the end of a node's log instead.
