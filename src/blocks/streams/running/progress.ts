// Tracks event time in the inputs of a stream job's instance, and combines it into one watermark. An event's clock is
// its time, or the watermark at its source if that was later.

/** The promises of a source partition, or of an earlier stage's instance, about the events that it has yet to send. */
export interface Progress {
  /** No event has an earlier clock, unless it comes from an idle partition. This never decreases. */
  readonly watermarkMs: number
  /** No event that is already in a topic has an earlier clock. It is the end of time once everything is read. */
  readonly readMs: number
  /** While the sources are silent, windows and timers before this fire early. It makes no event late. */
  readonly aheadMs: number
  /** If the input is idle, the wall-clock time at which it had nothing to read. Otherwise 0. */
  readonly quietMs: number
}

export function progressAt(watermarkMs: number): Progress {
  return { watermarkMs, readMs: watermarkMs, aheadMs: watermarkMs, quietMs: 0 }
}

export function isSameProgress(a: Progress, b: Progress): boolean {
  return (
    a.watermarkMs === b.watermarkMs &&
    a.readMs === b.readMs &&
    a.aheadMs === b.aheadMs &&
    a.quietMs === b.quietMs
  )
}

export function lowest(all: readonly Progress[], field: keyof Progress): number {
  let min = Infinity
  for (const each of all) min = Math.min(min, each[field])
  return min
}

const proposeEveryMs = 250
const maxProposals = 64

// An instance's watermark is the lowest of its inputs that are not idle. But a producer that returns fills several
// partitions at once, and one of them is read first. So an idle input is skipped only once it has confirmed that it
// was still empty after the others had come that far. Until then, the higher watermark is a proposal.
export class JointProgress {
  #watermarkMs: number
  #proposals: { readonly watermarkMs: number; readonly atMs: number }[] = []

  constructor(watermarkMs: number) {
    this.#watermarkMs = watermarkMs
  }

  /** Returns the joint progress of these inputs. An input with a `quietMs` is idle. */
  of(all: readonly Progress[], wallMs: number): Progress {
    const active = all.filter(({ quietMs }) => quietMs === 0)
    const idle = all.filter(({ quietMs }) => quietMs > 0)
    const activeMs = lowest(active, 'watermarkMs')
    const quietMs = lowest(idle, 'quietMs')
    let watermarkMs = Math.max(this.#watermarkMs, lowest(all, 'watermarkMs'))
    if (idle.length === 0) this.#proposals = []
    else if (active.length > 0 && activeMs > watermarkMs) this.#propose(activeMs, wallMs)
    // Adopt the proposals that were made before every idle input last found itself empty.
    while ((this.#proposals[0]?.atMs ?? Infinity) < quietMs)
      watermarkMs = Math.max(watermarkMs, Math.min(activeMs, this.#proposals.shift()?.watermarkMs ?? 0))
    this.#watermarkMs = watermarkMs
    // While events flow, idle inputs do not make windows fire early, since they are skipped a moment later.
    const areAllAhead = active.every((each) => each.aheadMs > each.watermarkMs)
    const aheadMs = Math.min(lowest(active, 'aheadMs'), lowest(idle, areAllAhead ? 'aheadMs' : 'watermarkMs'))
    return {
      watermarkMs,
      readMs: Math.max(watermarkMs, lowest(all, 'readMs')),
      aheadMs: Math.max(watermarkMs, aheadMs),
      quietMs: active.length === 0 ? quietMs : 0,
    }
  }

  #propose(watermarkMs: number, atMs: number): void {
    const last = this.#proposals.at(-1)
    if (last !== undefined && (watermarkMs <= last.watermarkMs || atMs < last.atMs + proposeEveryMs)) return
    if (this.#proposals.length < maxProposals) this.#proposals.push({ watermarkMs, atMs })
  }
}
