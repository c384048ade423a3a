// The bounds of a flow. They are the same in every SDK, since a flow may change its language.

/** How many calls a flow may make. Undo functions may make as many again. */
export const maxCalls = 10_000;

/** How large the arguments and answers of those calls may be together. */
export const maxBytes = 16 << 20;

/** How many events one wait may have. */
export const maxEvents = 100;

/** How long the name of a call may be. */
export const maxNameBytes = 200;

/** How much of an error's text a call keeps. */
export const maxErrorBytes = 4 << 10;
