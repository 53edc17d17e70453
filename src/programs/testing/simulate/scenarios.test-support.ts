import assert from 'node:assert'
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { SimulateOptions } from './options.ts'
import type { SimulationFailure } from './report.ts'
import type { Scenario } from './scenario.ts'
import { simulate } from './simulate.ts'

export async function failureOf(
  scenario: Scenario | URL,
  options?: SimulateOptions,
): Promise<SimulationFailure> {
  return await simulate(scenario, options).then(
    () => assert.fail('no seed failed'),
    (failure: SimulationFailure) => failure,
  )
}

/** A service that knows nothing of the simulator: it uses the clock, timers, chance and `fetch` directly. */
async function reportPrices(): Promise<void> {
  const beat = setInterval(() => console.log('alive', performance.now()), 700)
  for (let round = 0; round < 2; round++) {
    await new Promise((resolve) => setTimeout(resolve, Math.random() * 500))
    const price = await fetch(`http://prices/${randomUUID()}`, { signal: AbortSignal.timeout(1_000) }).then(
      (response) => response.text(),
      (error: Error) => error.name,
    )
    console.log(Date.now(), new Date(), price, crypto.getRandomValues(new Uint8Array(2)).join())
    await sleep(100)
  }
  clearInterval(beat)
}

export const plainService: Scenario = async (sim) => {
  sim.start(
    'prices',
    () =>
      ({ url }: Request) =>
        new Response(`${url} ${Math.random()} ${Date.now()}`),
  )
  await sim.run('reporter', reportPrices)
}

/** Runs one seed of that service so many times. Each must give the same log. Returns the log. */
export async function replayPlainService(count: number): Promise<readonly string[]> {
  const seed = 1
  const run = (seeds: readonly number[]) => simulate(plainService, { seeds, faultsFor: '1s' })
  const { log } = await run([seed])
  // A hash covers every event and every line of the log.
  const again = await run(Array.from({ length: count }, () => seed))
  assert.deepEqual([again.hashes.length, new Set(again.hashes).size, again.log], [count, 1, log])
  assert.notDeepEqual((await run([seed + 1])).log, log)
  return log
}
