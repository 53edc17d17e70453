/** One request or WebSocket of a client, which makes one after the other. */
export interface Call {
  readonly client: number
  readonly kind: 'http' | 'websocket'
  readonly startMs: number
  readonly endMs: number
  /** The worker that answered; absent when none did in time. */
  readonly worker?: string
  /** Why it failed. */
  readonly failure?: string
  /** It was up, and broke off before the client closed it. */
  readonly isBroken?: boolean
}

export interface TrafficRecord {
  readonly calls: readonly Call[]
  /** When each worker that ended was told to, or was killed. */
  readonly ends: ReadonlyMap<string, number>
}

export interface TrafficVerdict {
  readonly requests: number
  readonly requestsFailed: number
  readonly webSockets: number
  readonly webSocketsFailed: number
  readonly webSocketsBroken: number
  /** Share of the answered calls that were answered by the same worker as the client's call before, when that worker had not ended. */
  readonly kept: number
  /** The same with all calls. */
  readonly keptRaw: number
  readonly msMedian: number
  readonly msP99: number
  readonly failures: ReadonlyMap<string, number>
}

export function judgeTraffic({ calls, ends }: TrafficRecord): TrafficVerdict {
  const requests = calls.filter(({ kind }) => kind === 'http')
  const webSockets = calls.filter(({ kind }) => kind === 'websocket')
  const tookMs = requests.map(({ startMs, endMs }) => endMs - startMs).toSorted((a, b) => a - b)
  const failures = new Map<string, number>()
  for (const { kind, failure } of calls) {
    if (failure === undefined) continue
    const name = `${kind}: ${failure}`
    failures.set(name, (failures.get(name) ?? 0) + 1)
  }
  return {
    requests: requests.length,
    requestsFailed: requests.filter(({ worker }) => worker === undefined).length,
    webSockets: webSockets.length,
    webSocketsFailed: webSockets.filter(({ worker }) => worker === undefined).length,
    webSocketsBroken: webSockets.filter(({ isBroken }) => isBroken === true).length,
    ...keptShares(calls, ends),
    msMedian: tookMs[Math.floor(tookMs.length / 2)] ?? 0,
    msP99: tookMs[Math.floor(0.99 * tookMs.length)] ?? 0,
    failures,
  }
}

function keptShares(
  calls: readonly Call[],
  ends: ReadonlyMap<string, number>,
): { readonly kept: number; readonly keptRaw: number } {
  const before = new Map<number, string>()
  let stayed = 0
  let moved = 0
  let forced = 0
  for (const { client, worker, endMs } of calls.toSorted((a, b) => a.startMs - b.startMs)) {
    if (worker === undefined) continue
    const last = before.get(client)
    before.set(client, worker)
    if (last === undefined) continue
    if (last === worker) stayed += 1
    else if ((ends.get(last) ?? Number.POSITIVE_INFINITY) <= endMs) forced += 1
    else moved += 1
  }
  return { kept: stayed / (stayed + moved), keptRaw: stayed / (stayed + moved + forced) }
}
