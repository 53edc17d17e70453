import { setImmediate as nextTurn } from 'node:timers/promises'
import { createNodeWorld } from 'althing/world'
import { RequestGate } from '../../src/core/admission/request-gate.ts'

const [turns, callsPerTurn, rounds] = [2_000, 16, 9]

/** Microseconds that a busy gate adds to a request that need not wait. The best round counts, and includes the turns of the loop. */
export async function admissionCostUs(): Promise<number> {
  const gate = new RequestGate(createNodeWorld({ dataFolder: '.' }), { place: 'benchmark' })
  const connection = {}
  let bestMs = Infinity
  for (let round = 0; round < rounds; round++) {
    const start = performance.now()
    for (let call = 0; call < turns * callsPerTurn; call++) {
      if (call % callsPerTurn === 0) await nextTurn()
      const pass = gate.tryEnter(connection) ?? (await gate.wait({ onGone: () => {} }))
      if (typeof pass === 'number') gate.leave(pass)
    }
    bestMs = Math.min(bestMs, performance.now() - start)
  }
  return (bestMs * 1_000) / (turns * callsPerTurn)
}
