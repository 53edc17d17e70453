/** An invariant that did not hold: what `althing sim` reports. */
export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation'
  /** Name of the invariant, in kebab-case; the file that checks it has the same name. */
  readonly invariant: string
  /** Further detail, such as the failing history or additional findings. */
  readonly explanation: string

  /** Creates a violation of the named invariant. */
  constructor(invariant: string, message: string, explanation = '') {
    super(`${invariant}: ${message}`)
    this.invariant = invariant
    this.explanation = explanation
  }
}

/** Returns a violation for the first item that has a problem, if any. */
export function firstViolation<Item>(
  invariant: string,
  items: Iterable<Item>,
  problemOf: (item: Item) => string | undefined,
): InvariantViolation | undefined {
  for (const item of items) {
    const problem = problemOf(item)
    if (problem !== undefined) return new InvariantViolation(invariant, problem)
  }
  return undefined
}
