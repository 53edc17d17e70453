import { pathToFileURL } from 'node:url'
import type { Althing } from 'althing'
import type { Operation } from 'althing/testing/history'

export const sources = [
  'read',
  'write',
  'failed comparison',
  'watch',
  'token',
  'publish',
  'message',
  'append',
  'event',
] as const
/** How a client has learned a fact. It reports a `revision` only if that has gone back. */
export type Source = (typeof sources)[number] | 'revision'

/** A line of a client's output. */
export interface Report {
  readonly source?: Source
  readonly fact?: string
  /** Replaces the earlier one of the same `process`. */
  readonly operation?: Operation
}

export const registers = { key: 'register/', end: 'register0' }
export const streams = ['a', 'b', 'c']

/** All processes share the kernel's monotonic clock. */
export const nowUs = (): number => Number(process.hrtime.bigint() / 1_000n)
export const textOf = (value: Uint8Array): string => Buffer.from(value).toString()

/** Statements that must stay true. Each value is written once, so no later write can stand in for a lost one. */
export const facts = {
  put: (kv: { key: string; modRevision: number; value: Uint8Array }) =>
    `${kv.key} is ${textOf(kv.value)} at ${kv.modRevision}`,
  token: (key: string, token: number) => `${key} has the token ${token}`,
  message: (at: { partition: number; offset: number | undefined; data: unknown }) =>
    `message ${at.partition}:${at.offset} is ${String(at.data)}`,
  event: (stream: string, at: { version: number; data: unknown }) =>
    `event ${stream}:${at.version} is ${String(at.data)}`,
}

/** Loads the release at `entry`. Its clients keep the whole history, which would be compacted when revisions skip ahead. */
export async function loadRelease(entry: string): Promise<(url: string) => Promise<Althing>> {
  const load = (path: string): Promise<unknown> => import(new URL(path, pathToFileURL(entry)).href)
  const main = (await load('index.js')) as typeof import('althing')
  const { openPostgresStore } = (await load('engines/index.js')) as typeof import('althing/engines')
  const { createNodeWorld } = (await load('world/index.js')) as typeof import('althing/world')
  const world = createNodeWorld({ dataFolder: '.' })
  return async (url) => new main.Althing(await openPostgresStore(world, { url, keepRevisions: 0 }), world)
}

export function openBlocks({ topics }: Althing) {
  return {
    topic: topics.open<string>('messages', { partitions: 2 }),
    events: topics.events('events', { types: { noted: {} } }),
  }
}
