/** BullMQ leaves the data of jobs untyped unless a program says more, and so does what programs bring from there. */
// oxlint-disable-next-line typescript/no-explicit-any -- see above
export type Any = any
