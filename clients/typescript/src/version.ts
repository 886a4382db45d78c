/** The version of the client, which is that of the whole project. */
export const VERSION = "0.1.0";
