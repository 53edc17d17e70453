import type { GroupId } from '../replication/group-id.ts'

interface IdRange {
  readonly first: GroupId
  readonly last: GroupId
}

/** The ids of all groups that were ever removed. Ids are assigned in order, so they are stored as ranges. */
export class RemovedGroups {
  /** The ranges in ascending order. They neither overlap nor touch. */
  #runs: IdRange[] = []

  get runs(): readonly IdRange[] {
    return this.#runs
  }

  has(id: GroupId): boolean {
    return this.#runs.some(({ first, last }) => first <= id && id <= last)
  }

  add(first: GroupId, last: GroupId = first): void {
    const touching = this.#runs.filter((run) => run.first <= last + 1 && first <= run.last + 1)
    const merged = {
      first: Math.min(first, ...touching.map((run) => run.first)),
      last: Math.max(last, ...touching.map((run) => run.last)),
    }
    this.#runs = [...this.#runs.filter((run) => !touching.includes(run)), merged].sort(
      (a, b) => a.first - b.first,
    )
  }
}
