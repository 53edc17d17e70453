import { randomBytes } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { valueBytes } from '../areas/rates.ts'
import { forEachAtOnce } from '../load/at-once.ts'
import { runClients } from '../load/closed-loop.ts'
import type { ClosedLoopReport } from '../load/load.ts'
import type { FillingDriver, SingleServer } from '../scale/single-server.ts'

export const clients = 64
const keysEachWrite = 100
const deadlineMs = 60_000

/** Random bytes, which no engine can compress. */
const noise = randomBytes(16 * 1024 * 1024)
const below = (end: number): number => Math.floor(Math.random() * end)
export const keyOf = (i: number): string => `bench/size/${String(i).padStart(9, '0')}`

function newValue(): Uint8Array {
  const start = below(noise.length - valueBytes)
  return noise.subarray(start, start + valueBytes)
}

export const operations = {
  put: (driver: FillingDriver, keys: number) => driver.put(keyOf(below(keys)), newValue(), deadlineMs),
  get: (driver: FillingDriver, keys: number) => driver.get(keyOf(below(keys)), deadlineMs),
} as const

export async function start(server: SingleServer): Promise<void> {
  await server.start((driver) => driver.put(keyOf(0), newValue(), 1_000))
}

export async function fill(server: SingleServer, keys: number): Promise<void> {
  const firsts = Array.from({ length: Math.ceil(keys / keysEachWrite) }, (_, write) => write * keysEachWrite)
  await server.using((driver) =>
    forEachAtOnce(firsts, 8, (first) => {
      const names = Array.from({ length: Math.min(keysEachWrite, keys - first) }, (_, i) => keyOf(first + i))
      return driver.putMany(names, newValue, deadlineMs)
    }),
  )
}

/** A mark in `folder` lets a later run skip it. */
export async function fillOnce(server: SingleServer, folder: string, keys: number): Promise<void> {
  const filled = path.join(folder, 'filled')
  if (!existsSync(filled)) await fill(server, keys)
  writeFileSync(filled, '')
}

export interface RandomLoad {
  readonly operation?: keyof typeof operations
  readonly clients?: number
  readonly warmupMs?: number
  readonly measuredMs: number
}

/** Rejects if a call fails. */
export async function atRandom(
  server: SingleServer,
  keys: number,
  load: RandomLoad,
): Promise<ClosedLoopReport> {
  const operate = operations[load.operation ?? 'put']
  const report = await server.using((driver) =>
    runClients(() => operate(driver, keys), { clients, warmupMs: 0, ...load }),
  )
  if (report.failures > 0)
    throw new Error(`${report.failures} calls failed on ${server.name}: ${report.failure}`)
  return report
}
