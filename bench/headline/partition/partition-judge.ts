/** A change of an instance's entry: its count went up to `count`. */
export interface Write {
  readonly id: string
  readonly count: number
  readonly startMs: number
  readonly endMs: number
  /** `false`: it was refused, or nobody answered; it may have been done all the same. */
  readonly isAcknowledged: boolean
}

export interface Read {
  /** That was asked: 0, 1, ... */
  readonly process: number
  readonly startMs: number
  readonly endMs: number
  /** Absent: nobody answered in time. */
  readonly answer?: {
    readonly stale: boolean
    readonly revision: number
    /** By id. `revision`: of the last change of the entry. */
    readonly entries: ReadonlyMap<string, { readonly count: number; readonly revision: number }>
  }
}

export interface PartitionRecord {
  readonly writes: readonly Write[]
  readonly reads: readonly Read[]
  readonly cutMs: number
  readonly healedMs: number
}

export interface PartitionVerdict {
  /** While the network was cut. */
  readonly reads: number
  readonly answered: number
  readonly answeredStale: number
  readonly writes: number
  readonly writesRefused: number
  /** Of all answers, at any time. */
  readonly inconsistent: number
  /** From the healing until every process has given an answer that is neither stale nor inconsistent. */
  readonly recoveryMs: number
}

export function judgePartition({ writes, reads, cutMs, healedMs }: PartitionRecord): PartitionVerdict {
  const history = historyOf(reads)
  const isInconsistent = (read: Read): boolean =>
    read.answer !== undefined &&
    !(read.answer.stale ? wasTrue(read.answer, history) : isCurrent(read, writes))
  const inconsistent = new Set(reads.filter(isInconsistent))
  const isDuring = ({ startMs }: { readonly startMs: number }): boolean =>
    startMs >= cutMs && startMs < healedMs
  const readsDuring = reads.filter(isDuring)
  const writesDuring = writes.filter(isDuring)
  const recoveredMs = new Map(reads.map(({ process }) => [process, Number.POSITIVE_INFINITY]))
  for (const read of reads) {
    const isGood = read.startMs >= healedMs && read.answer?.stale === false && !inconsistent.has(read)
    if (isGood) recoveredMs.set(read.process, Math.min(read.endMs, recoveredMs.get(read.process) ?? 0))
  }
  return {
    reads: readsDuring.length,
    answered: readsDuring.filter(({ answer }) => answer !== undefined).length,
    answeredStale: readsDuring.filter(({ answer }) => answer?.stale === true).length,
    writes: writesDuring.length,
    writesRefused: writesDuring.filter(({ isAcknowledged }) => !isAcknowledged).length,
    inconsistent: inconsistent.size,
    recoveryMs: Math.max(...recoveredMs.values()) - healedMs,
  }
}

/** It has every change that was acknowledged before it was asked for. */
function isCurrent({ startMs, answer }: Read, writes: readonly Write[]): boolean {
  return writes.every(
    ({ id, count, endMs, isAcknowledged }) =>
      !isAcknowledged || endMs >= startMs || (answer?.entries.get(id)?.count ?? -1) >= count,
  )
}

type History = ReadonlyMap<string, ReadonlyMap<number, number>>

/** The count of each instance by the revision at which it was written, as any answer showed it. */
function historyOf(reads: readonly Read[]): History {
  const history = new Map<string, Map<number, number>>()
  for (const { answer } of reads)
    for (const [id, { count, revision }] of answer?.entries ?? []) {
      const own = history.get(id) ?? new Map<number, number>()
      history.set(id, own.set(revision, count))
    }
  return history
}

/** It shows each entry as it was at the revision that the answer names. */
function wasTrue({ revision, entries }: NonNullable<Read['answer']>, history: History): boolean {
  return [...history].every(([id, counts]) => {
    const last = Math.max(0, ...[...counts.keys()].filter((each) => each <= revision))
    return counts.get(last) === entries.get(id)?.count
  })
}
