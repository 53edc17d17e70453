/** The default type of job data and results. It is `any`, as in BullMQ. */
// oxlint-disable-next-line typescript/no-explicit-any -- see above
export type Any = any
