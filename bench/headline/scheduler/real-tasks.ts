import { createHash } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import type { Work } from './task-mix.ts'

const block = Buffer.alloc(512 * 1024)

/** Resolves with the time at which it began. */
export async function work({ cpuMs, waitMs, memoryMiB }: Work): Promise<number> {
  const [startMs, before] = [Date.now(), process.cpuUsage()]
  const held = Buffer.alloc(memoryMiB * 1024 ** 2, 1)
  const usedMs = ({ user, system } = process.cpuUsage(before)): number => (user + system) / 1_000
  while (usedMs() < cpuMs) createHash('sha256').update(block).digest()
  await setTimeout(waitMs, held)
  return startMs
}
