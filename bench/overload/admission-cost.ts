// The cost of admission where it shows most: on requests that do nothing. Processes differ by more than the goal, so one process
// switches admission on and off in short rounds.
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Althing } from '../../src/blocks/althing.ts'
import { BenchProcess } from '../scale/bench-process.ts'
import type { EntryCalls } from './entry-process.ts'
import { atMost, type Verdict } from './verdicts.ts'

const [warmPairs, pairs, callers] = [10, 61, 64]

export async function admissionCosts(): Promise<Verdict[]> {
  const { open } = await import('../../src/blocks/althing.ts')
  const althing = await open('memory:')
  try {
    return [
      atMost('an empty call of a local actor', await actorCost(althing), 3),
      atMost('an empty Express handler', await middlewareCost(althing), 3),
    ]
  } finally {
    await althing.close()
  }
}

/** The median over pairs of rounds, in percent. A round resolves with the number of its calls. */
async function extraCpu(round: (isOn: boolean) => Promise<number>): Promise<number> {
  const callUs = async (isOn: boolean): Promise<number> => {
    await nextTurn()
    const before = process.cpuUsage()
    const calls = await round(isOn)
    const { user, system } = process.cpuUsage(before)
    return (user + system) / calls
  }
  const ratios: number[] = []
  for (let pair = -warmPairs; pair < pairs; pair++) {
    const isOnFirst = pair % 2 === 0
    const ratio = (await callUs(isOnFirst)) / (await callUs(!isOnFirst))
    if (pair >= 0) ratios.push(isOnFirst ? ratio : 1 / ratio)
  }
  return 100 * (Number(ratios.toSorted((a, b) => a - b)[pairs >> 1]) - 1)
}

async function actorCost(althing: Althing): Promise<number> {
  const { prototype } = (await import('../../src/blocks/actors/activation/scheduler.ts')).Scheduler
  const tryEnter = Reflect.get(prototype, 'tryEnter')
  let isAdmitting = true
  // Actors have no option for this.
  prototype.tryEnter = function (request) {
    return !isAdmitting || tryEnter.call(this, request)
  }
  const actors = althing.actors.open('empty', { state: {}, methods: { get: () => 0 } })
  await actors.host()
  const ids = Array.from({ length: 300 }, (_, index) => `actor-${index}`)
  const callAll = async (): Promise<void> => {
    for (const id of ids) await actors.call(id, 'get')
  }
  return await extraCpu(async (isOn) => {
    isAdmitting = isOn
    await Promise.all(Array.from({ length: callers }, callAll))
    return callers * ids.length
  })
}

async function middlewareCost(althing: Althing): Promise<number> {
  const { default: express } = await import('express')
  const { createExpressMiddleware } = await import('../../src/frameworks/express/express-middleware.ts')
  const on = createExpressMiddleware({ althing })
  const off = createExpressMiddleware({ althing, shedLoad: false })
  let middleware = on
  const server = express()
    .use((request, response, next) => middleware(request, response, next))
    .get('/', (_, response) => void response.end('ok'))
    .listen(0, '127.0.0.1')
  const client = new BenchProcess<EntryCalls>(new URL('./entry-process.js', import.meta.url))
  try {
    await once(server, 'listening')
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
    await client.ask('connect', { name: 'middleware', address, role: 'greedy' })
    return await extraCpu(async (isOn) => {
      middleware = isOn ? on : off
      // A gate takes a shortcut for its first 50 ms of work, so a round must be longer.
      return (await client.ask('saturate', { callers, ms: 150 })).succeeded
    })
  } finally {
    client.kill()
    server.close()
  }
}
