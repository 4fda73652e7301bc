# OpenShift's policy `restricted-v2` assigns a user and a group from the range of the namespace, and refuses pods that name others.
fixedUser: false
