// How far event time has come in one partition that an instance reads, and in all of them together.

/** What a source partition, or an instance of an earlier stage, says of the events that it has not sent yet. */
export interface Progress {
  /** None has an earlier clock, unless it comes from an idle partition. It never goes back. */
  readonly watermarkMs: number
  /** None that is in a topic already has an earlier clock. The end of time when all is read. */
  readonly readMs: number
  /** While the sources are silent, windows and timers before this fire ahead of the watermark. No event is late by it. */
  readonly aheadMs: number
  /** It is idle, and had nothing to read at this time of the wall clock. 0: it is not idle. */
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
  let min = Number.POSITIVE_INFINITY
  for (const each of all) min = Math.min(min, each[field])
  return min
}

const proposeEveryMs = 250
const maxProposals = 64

/**
 * The watermark of an instance is the lowest of its inputs that are not idle. But a producer that comes back fills several partitions at once, and one of them is read first.
 * So an idle input is passed over only when it has confirmed that it was still empty after the others had come that far.
 */
export class JointProgress {
  #watermarkMs: number
  #proposals: { readonly watermarkMs: number; readonly atMs: number }[] = []

  constructor(watermarkMs: number) {
    this.#watermarkMs = watermarkMs
  }

  of(all: readonly Progress[], wallMs: number): Progress {
    const active = all.filter(({ quietMs }) => quietMs === 0)
    const idle = all.filter(({ quietMs }) => quietMs > 0)
    const activeMs = lowest(active, 'watermarkMs')
    const quietMs = lowest(idle, 'quietMs')
    let watermarkMs = Math.max(this.#watermarkMs, lowest(all, 'watermarkMs'))
    if (idle.length === 0) this.#proposals = []
    else if (active.length > 0 && activeMs > watermarkMs) this.#propose(activeMs, wallMs)
    while ((this.#proposals[0]?.atMs ?? Number.POSITIVE_INFINITY) < quietMs)
      watermarkMs = Math.max(watermarkMs, Math.min(activeMs, this.#proposals.shift()?.watermarkMs ?? 0))
    this.#watermarkMs = watermarkMs
    const aheadMs =
      active.length === 0
        ? lowest(idle, 'aheadMs')
        : Math.min(lowest(active, 'aheadMs'), this.#idleAheadMs(active, idle))
    return {
      watermarkMs,
      readMs: Math.max(watermarkMs, lowest(all, 'readMs')),
      aheadMs: Math.max(watermarkMs, aheadMs),
      quietMs: active.length === 0 ? quietMs : 0,
    }
  }

  /** While events flow, idle inputs do not make windows fire ahead: they are passed over a moment later. */
  #idleAheadMs(active: readonly Progress[], idle: readonly Progress[]): number {
    return lowest(
      idle,
      active.every(({ aheadMs, watermarkMs }) => aheadMs > watermarkMs) ? 'aheadMs' : 'watermarkMs',
    )
  }

  #propose(watermarkMs: number, atMs: number): void {
    const last = this.#proposals.at(-1)
    if (last !== undefined && (watermarkMs <= last.watermarkMs || atMs < last.atMs + proposeEveryMs)) return
    if (this.#proposals.length < maxProposals) this.#proposals.push({ watermarkMs, atMs })
  }
}
