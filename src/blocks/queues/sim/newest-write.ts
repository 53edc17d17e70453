import { InvariantViolation } from '../../../testing/invariants/violation.ts'

/** Checks that an older write never lands after a newer one: the handlers of a key start with growing versions. */
export class NewestWrite {
  violation: InvariantViolation | undefined
  readonly #newest = new Map<string, number>()

  /** `version` is a delivery's fencing token, or the count of a debounced edit. */
  begin(key: string, version: number, what: string): void {
    const newest = this.#newest.get(key) ?? -Infinity
    if (version >= newest) this.#newest.set(key, version)
    else
      this.violation ??= new InvariantViolation(
        'newest-write',
        `${what} began with version ${version} of ${key}, after version ${newest}`,
      )
  }
}
