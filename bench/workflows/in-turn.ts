type Call = () => Promise<unknown>
type Round = Readonly<Record<'perSecond' | 'p50Ms' | 'p99Ms', number>>

/** The calls in turn, round by round, after one round to warm up. Gives the values of one call and figure. */
export async function inTurn(
  calls: readonly Call[],
  clients: number,
  seconds: number,
  rounds: number,
): Promise<(call: Call, figure: keyof Round) => number[]> {
  const all = new Map(calls.map((call) => [call, [] as Round[]]))
  for (let round = 0; round <= rounds; round++)
    for (const call of round % 2 === 0 ? calls : calls.toReversed()) {
      const [startMs, tookMs] = [performance.now(), [] as number[]]
      const client = async (): Promise<void> => {
        for (let atMs = performance.now(); atMs < startMs + 1_000 * seconds; atMs = performance.now()) {
          await call()
          tookMs.push(performance.now() - atMs)
        }
      }
      await Promise.all(Array.from({ length: clients }, client))
      const perSecond = (1_000 * tookMs.length) / (performance.now() - startMs)
      tookMs.sort((a, b) => a - b)
      const at = (share: number): number => tookMs[Math.floor(share * tookMs.length)] as number
      if (round > 0) all.get(call)?.push({ perSecond, p50Ms: at(0.5), p99Ms: at(0.99) })
    }
  return (call, figure) => all.get(call)?.map((each) => each[figure]) ?? []
}
