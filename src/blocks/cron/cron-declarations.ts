import { textHash } from '../../core/base/text-hash.ts'
import { commandLine } from '../../core/block/stuck-work.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { timesOfDefinition } from './cron-definition.ts'
import { clocksPrefix, declaredPrefix, decodeState, scheduleNameOf, schedulesPrefix } from './cron-keys.ts'
import { timesText } from './cron-times.ts'
import type { CronDefinition } from './cron-types.ts'
import {
  declarationIn,
  type Definition,
  type Schedules,
  settleMs,
  type StoredSchedule,
} from './declared-schedules.ts'

const decoded = new WeakMap<KeyValue, StoredSchedule>()

export function definitionOf(name: string, definition: CronDefinition): Definition {
  return { name, times: timesText(definition), hash: textHash(JSON.stringify(definition)) }
}

/** From cron's keys. An instance with a clock but no declaration may run any schedule. */
export function cronSchedules(kvs: ReadonlyMap<string, KeyValue>, nowMs: number): Schedules {
  const under = (prefix: string) => [...kvs.values()].filter(({ key }) => key.startsWith(prefix))
  const silent = under(clocksPrefix).filter(
    ({ key }) => !kvs.has(declaredPrefix + key.slice(clocksPrefix.length)),
  )
  const declarations = [...under(declaredPrefix), ...silent].map(declarationIn)
  return {
    stored: under(schedulesPrefix).map(storedIn),
    declarations,
    isServed: declarations.some(({ sinceMs }) => nowMs - sinceMs >= settleMs),
    comparesOptions: true,
    describe: (name) => ({
      title: `the schedule '${name}'`,
      list: commandLine('cron list'),
      remove: commandLine('cron remove', name),
    }),
  }
}

function storedIn(kv: KeyValue): StoredSchedule {
  let stored = decoded.get(kv)
  if (stored !== undefined) return stored
  const { definition, decidedUntilMs, paused } = decodeState(kv)
  const nextMs = paused ? undefined : timesOfDefinition(definition).next(decidedUntilMs)
  stored = { ...definitionOf(scheduleNameOf(kv.key), definition), nextMs }
  decoded.set(kv, stored)
  return stored
}
