/** A node's latency estimate halves in this time without a reply, so that a slow node is eventually tried again. */
const halfLifeMs = 5_000
const weightOfNewest = 0.2
/** The lowest latency assumed for any node. Below it, the number of calls in flight decides. */
const latencyMsMin = 0.05

/**
 * A client's estimate of one node's latency. Together with the calls in flight, it predicts which node will answer
 * first: the nearest while it is idle, and another when it is busy.
 */
export class NodeLoad {
  #latencyMs: number
  #atMs: number
  /** For a node in another region, its fastest reply, since distance does not decay. Otherwise 0. */
  #distanceMs: number

  /** `latencyMs` is the duration of the handshake. */
  constructor(latencyMs: number, nowMs: number, isDistant = false) {
    this.#distanceMs = isDistant ? latencyMs : 0
    this.#latencyMs = latencyMs
    this.#atMs = nowMs
  }

  answered(latencyMs: number, nowMs: number): void {
    this.#distanceMs = Math.min(this.#distanceMs, latencyMs)
    const estimateMs = this.#decayed(nowMs)
    // A slow reply counts fully, a fast one gradually, since overrating a node is the costly mistake.
    this.#latencyMs =
      latencyMs > estimateMs ? latencyMs : estimateMs + (latencyMs - estimateMs) * weightOfNewest
    this.#atMs = nowMs
  }

  /** The expected wait for one more call. Lower is better. */
  cost(callsInFlight: number, nowMs: number): number {
    return (callsInFlight + 1) * Math.max(latencyMsMin, this.#distanceMs, this.#decayed(nowMs))
  }

  #decayed(nowMs: number): number {
    return this.#latencyMs * 0.5 ** (Math.max(0, nowMs - this.#atMs) / halfLifeMs)
  }
}
