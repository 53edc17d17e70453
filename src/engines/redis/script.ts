import { createHash } from 'node:crypto'
import { broadcastMain, changesMain } from './scripts/following.ts'
import { foundMain } from './scripts/founding.ts'
import {
  compactMain,
  keepAliveMain,
  leaseKeysMain,
  leasesMain,
  markMain,
  protectMain,
  purgeMain,
  purging,
  skipMain,
  sweepMain,
} from './scripts/keeping.ts'
import { prelude, scanning, timekeeping } from './scripts/prelude.ts'
import { getsMain, pageMain, reading, readTxnMain, versionsMain } from './scripts/reading.ts'
import { applyMain, room, writing } from './scripts/writing.ts'
import { sealMain } from './scripts/sealing.ts'

/**
 * A Lua script that runs one store command atomically. It is called by its digest, and resent if the server
 * has not cached it.
 */
export interface Script {
  readonly name: string
  readonly text: string
  readonly digest: string
}

/** The header for scripts that must run on a full server, because they make room or keep existing data alive. */
const whereFull = '#!lua flags=allow-oom\n'

export const scripts = {
  found: script('found', whereFull, prelude, timekeeping, foundMain),
  tell: script('tell', whereFull, "redis.call('HSET', KEYS[1], 'toldInfo', ARGV[1])"),
  seal: script('seal', whereFull, prelude, sealMain),
  apply: script('apply', prelude, timekeeping, scanning, reading, writing, room, purging, applyMain),
  readTxn: script('readTxn', prelude, scanning, reading, readTxnMain),
  gets: script('gets', getsMain),
  page: script('page', prelude, scanning, pageMain),
  versions: script('versions', prelude, versionsMain),
  changes: script('changes', prelude, timekeeping, scanning, reading, changesMain),
  keepAlive: script('keepAlive', whereFull, prelude, timekeeping, keepAliveMain),
  sweep: script('sweep', whereFull, prelude, timekeeping, scanning, reading, writing, purging, sweepMain),
  compact: script('compact', whereFull, prelude, scanning, purging, compactMain),
  purge: script('purge', whereFull, prelude, timekeeping, scanning, purging, purgeMain),
  skip: script('skip', whereFull, prelude, timekeeping, scanning, purging, skipMain),
  protect: script('protect', whereFull, prelude, timekeeping, scanning, purging, protectMain),
  run: script('run', prelude, 'enter() return run'),
  lost: script('lost', prelude, "enter() return call('HMGET', META, 'lostAfter', 'lostUntil')"),
  mark: script('mark', whereFull, prelude, timekeeping, scanning, purging, markMain),
  broadcast: script('broadcast', whereFull, prelude, broadcastMain),
  leases: script('leases', prelude, timekeeping, scanning, reading, writing, leasesMain),
  leaseKeys: script('leaseKeys', prelude, scanning, reading, writing, leaseKeysMain),
} as const

export function script(name: string, ...parts: readonly string[]): Script {
  const text = parts.join('')
  return { name, text, digest: createHash('sha1').update(text).digest('hex') }
}
