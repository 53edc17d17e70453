import { AsyncLocalStorage } from 'node:async_hooks'
import { spawn } from 'node:child_process'
import nodeCrypto, { pbkdf2, pbkdf2Sync, randomBytes, randomInt } from 'node:crypto'
import { stat } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer, get } from 'node:http'
import { type AddressInfo, connect, Socket } from 'node:net'
import timerPromises, { setInterval as every, scheduler, setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { gzip, gzipSync } from 'node:zlib'
import { describe, expect, test, vi } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import { type Scenario, simulate } from './index.ts'
import { failureOf, replayPlainService } from './scenarios.test-support.ts'

const once = { seeds: 1, faults: [] }

const readGlobals = (): unknown[] => [
  ...[Date, Date.now, setTimeout, clearTimeout, fetch, Math.random, console.log, process.exit, process.on],
  ...[performance.now, crypto.randomUUID, nodeCrypto.randomBytes, timerPromises.setTimeout, sleep],
  ...[AbortSignal.timeout, Socket.prototype.connect, process.listenerCount('SIGTERM')],
]
const realGlobals = readGlobals()

test('a service that uses the globals directly gives the same log each time', async () => {
  const log = (await replayPlainService(effort(100, 1_000))).join('\n')
  expect(log).toMatch(/reporter: 18934\d{8} 2030-01-01T\S+ http:\/\/prices\/[\da-f-]{36} 0\.\d+/)
  expect(log).toContain('FAULT')
})

test('every clock of a process shows simulated time', () =>
  simulate(async () => {
    const read = (): number[] => [
      ...[Date.now(), new Date().getTime(), Date.parse(Date()), performance.now()],
      ...[Number(process.hrtime.bigint()) / 1e6, process.hrtime()[0] * 1e3, process.uptime() * 1e3],
    ]
    const before = read()
    await sleep(60_000)
    await scheduler.wait(30_000)
    for await (const _ of every(10_000)) break
    expect(read().map((ms, i) => Math.round(ms - (before[i] as number)))).toEqual(before.map(() => 100_000))
    expect([new Date(5).getTime(), new Date() instanceof Date]).toEqual([5, true])
  }, once))

test('every source of chance follows the seed', async () => {
  const draw: Scenario = () => {
    for (const value of [
      Math.random(),
      crypto.randomUUID(),
      randomBytes(8).toString('hex'),
      randomInt(5, 1e9),
    ])
      console.log(value)
  }
  const [a, b, c] = await Promise.all(
    [1, 1, 2].map(async (seed) => (await simulate(draw, { seeds: [seed] })).log),
  )
  expect(a).toEqual(b)
  expect(a?.filter((line) => c?.includes(line))).toEqual([])
})

test('timers can be cleared, refreshed and aborted, and keep arguments and context', () =>
  simulate(async () => {
    const fired: unknown[] = []
    const storage = new AsyncLocalStorage<string>()
    clearTimeout(setTimeout(() => fired.push('cleared'), 1))
    clearTimeout(Number(setTimeout(() => fired.push('cleared by number'), 1)))
    clearImmediate(setImmediate(() => fired.push('cleared immediate')))
    const refreshed = setTimeout(() => fired.push('refreshed'), 30).unref()
    setTimeout(() => refreshed.refresh(), 20)
    storage.run('context', () => setTimeout((given) => fired.push(given, storage.getStore()), 40, 'argument'))
    setImmediate(() => fired.push('immediate'))
    await expect(sleep(200, 0, { signal: AbortSignal.timeout(100) })).rejects.toMatchObject({
      code: 'ABORT_ERR',
    })
    expect(fired).toEqual(['immediate', 'argument', 'context', 'refreshed'])
  }, once))

test('timers stand still in a pause, and die with a crash', () =>
  simulate(async (sim) => {
    const ticks: string[] = []
    let lifeCount = 0
    const service = sim.start('a', () => {
      const life = ++lifeCount
      setInterval(() => ticks.push(`${life} at ${Math.round(sim.elapsedMs)}`), 1_000)
    })
    await sim.sleep(1_500)
    service.pause('3s')
    await sim.sleep(3_500)
    service.crash()
    await sim.sleep(1_900)
    expect(ticks).toEqual(['1 at 1000', '1 at 4500', '2 at 6000'])
  }, once))

test('the test runner keeps the real globals during a run, and gets them back after a failure', async () => {
  const startedMs = Date.now()
  let seenMs: number | undefined
  const failing = failureOf(async (sim) => {
    process.on('SIGTERM', () => {})
    await sim.real(() => vi.waitUntil(() => seenMs, { timeout: 300_000 }))
    throw new Error('oops')
  }, once)
  await sleep(1)
  expect(setTimeout).not.toBe(realGlobals[2])
  seenMs = Date.now()
  await failing
  expect(seenMs).toBeGreaterThanOrEqual(startedMs)
  expect(seenMs).toBeLessThanOrEqual(Date.now())
  expect(readGlobals().filter((each, i) => each !== realGlobals[i])).toEqual([])
})

test('fake timers are refused', async () => {
  vi.useFakeTimers()
  await expect(simulate(() => {}).finally(() => vi.useRealTimers())).rejects.toThrow(/fake timers/)
})

describe('real work', () => {
  const keptSleep = promisify(setTimeout)

  test.each<[string, () => unknown, RegExp]>([
    ['a file', () => readFile(import.meta.filename), /a used a real file.*sim\.real/],
    ['a file with a callback', () => promisify(stat)(import.meta.filename), /a used a real file/],
    ['a process', () => spawn(process.execPath, ['--version']), /a started a real process/],
    ['an unknown host', () => fetch('http://nobody.invalid/x'), /Add sim\.serve\('nobody\.invalid'/],
    ['a port', () => createServer().listen(0, '127.0.0.1'), /a listened on a real port/],
    ['a timer function from before', () => keptSleep(1), /a set a real timer/],
    ['compression', () => promisify(gzip)('text'), /a waited for real work \(ZLIB\)/],
    ['a derived key', () => promisify(pbkdf2)('a', 'b', 1, 8, 'sha256'), /a waited for real work/],
  ])('fails the run with advice: %s', async (_, escape, report) => {
    const wentOn = vi.fn()
    const { message } = await failureOf((sim) => sim.run('a', async () => wentOn(await escape())), once)
    expect(message).toMatch(report)
    expect(wentOn).not.toHaveBeenCalled()
  })

  test('never reaches a real server, even if the service swallows the error', async () => {
    const connected = vi.fn()
    const server = createServer((_, response) => response.end()).on('connection', connected)
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const ask = (): Promise<unknown> =>
      new Promise((resolve) => get(url, { agent: false }, resolve).on('error', resolve))
    const { message } = await failureOf(() => ask().catch(() => {}), once)
    await ask()
    expect(connected).toHaveBeenCalledTimes(1)
    const socket = connect(Number(new URL(url).port), '127.0.0.1')
    await new Promise((resolve) => socket.once('connect', resolve))
    const earlier = await failureOf(() => socket.write('text'), once)
    expect([earlier.message, socket.bytesWritten]).toEqual([
      expect.stringContaining('from before the run'),
      0,
    ])
    socket.destroy()
    server.close().closeAllConnections()
    expect(message).toContain('test opened a real connection')
  })

  test('is allowed in its synchronous forms, in sim.real and in crypto.subtle, and takes no simulated time', () =>
    simulate(async (sim) => {
      gzipSync(pbkdf2Sync('a', 'b', 1, 8, 'sha256'))
      const text = await sim.real(() => readFile(import.meta.filename))
      expect((await crypto.subtle.digest('SHA-256', text)).byteLength).toBe(32)
      expect(sim.elapsedMs).toBe(0)
    }, once))
})
