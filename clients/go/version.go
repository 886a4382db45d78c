package tidemark

// Version is the version of the client, which is that of the whole project.
const Version = "0.1.0"
