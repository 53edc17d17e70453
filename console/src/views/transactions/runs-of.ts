interface Reply<Run> {
  readonly runs?: readonly Run[]
  readonly transactions?: readonly Run[]
}

/** During a rolling deploy, a node that is not upgraded yet may answer, and call the list `transactions`. */
export function runsOf<Run>(reply: Reply<Run> | undefined): readonly Run[] {
  return reply?.runs ?? reply?.transactions ?? []
}
