import { errorText } from '../../../core/base/error-text.ts'
import { exactJson } from '../../../core/base/exact-json.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import type { World } from '../../../core/contracts/world.ts'
import { type InstanceId, instanceName, type JobView } from '../jobs/job-records.ts'
import { stateJson } from '../operating/state-json.ts'
import { type Emit, type StreamEvent, withData } from '../stream-event.ts'
import type { JobSettings } from '../stream-options.ts'
import type { BadEvent, DeadLetter } from '../stream-types.ts'

/** A user's function has thrown. It would do so again, so the job ends even if the error claims to be retryable. */
export class UserFailure extends Error {
  readonly event: BadEvent | undefined

  constructor(cause: unknown, event?: BadEvent) {
    super(errorText(cause).slice(0, maxErrorChars) + (event === undefined ? '' : ` (${placeOf(event)})`), {
      cause,
    })
    this.event = event
  }
}

export interface LossParts {
  readonly world: World
  readonly settings: JobSettings
  readonly id: InstanceId
  view(): JobView
}

const maxErrorChars = 2_000
const maxDataBytes = 500_000
const logEveryMs = 10_000

/** Counts and logs the late and bad events of a stream job's instance, and applies the job's `onError` to bad ones. */
export class LostEvents {
  late = 0
  bad = 0
  dropped = 0
  /** Set if the job has a dead-letter topic. */
  deadLetter: Emit | undefined
  readonly #parts: LossParts
  readonly #logAtMs = { late: 0, bad: 0 }

  constructor(parts: LossParts) {
    this.#parts = parts
  }

  /** Drops a late event, because the pipeline does not use the operator's `late` stream. */
  dropLate(event: StreamEvent, count: number): void {
    this.dropped += count
    if (!this.#mayLog('late')) return
    const fields = { ...this.#subject(event), behindMs: event.clockMs - event.timeMs }
    const message =
      'a stream job drops late events; raise maxDelay or allowedLateness to wait longer for them'
    this.#parts.world.logger.log('warn', message, fields)
  }

  /** Handles a bad event: skips it, sends it to the dead-letter topic, or throws `UserFailure` to fail the job. */
  reject(event: StreamEvent, error: unknown, isSkipped = false): void {
    if (error instanceof UserFailure) throw error
    const { world, settings, id, view } = this.#parts
    const bad = badEventOf(event)
    if (!isSkipped && settings.onError === 'fail' && !view().skips.includes(bad.id))
      throw new UserFailure(error, bad)
    this.bad++
    const deadLetter = isSkipped ? undefined : this.deadLetter
    if (this.#mayLog('bad')) {
      const text = `a stream job ${deadLetter === undefined ? 'skips a bad event' : 'sends a bad event to its dead-letter topic'}`
      logUserError(world, deadLetter === undefined ? 'warn' : 'final', text, error, this.#subject(event))
    }
    if (deadLetter === undefined) return void this.dropped++
    const where = { job: view().keys.name, stage: id.stage.name }
    const letter: DeadLetter = {
      ...bad,
      ...where,
      error: errorText(error).slice(0, maxErrorChars),
      data: shown(event.data),
    }
    try {
      deadLetter({ ...withData(event, letter), key: bad.key ?? bad.id })
    } catch (cause) {
      throw cause instanceof UserFailure ? cause : new UserFailure(cause, bad)
    }
  }

  #mayLog(kind: 'late' | 'bad'): boolean {
    const nowMs = this.#parts.world.clock.monotonicMs()
    if (nowMs < this.#logAtMs[kind]) return false
    this.#logAtMs[kind] = nowMs + logEveryMs
    return true
  }

  #subject(event: StreamEvent): Record<string, unknown> {
    const { id, view } = this.#parts
    return { job: view().keys.name, instance: instanceName(id), event: placeOf(badEventOf(event)) }
  }
}

function badEventOf({ origin, key, timeMs }: StreamEvent): BadEvent {
  if (typeof origin === 'string') return { id: `@${timeMs}/${origin}`, key, timeMs }
  const { topic, partition, offset } = origin
  return { id: `${topic}/${partition}/${offset}`, topic, partition, offset, key, timeMs }
}

function placeOf({ topic, partition, offset, key, timeMs }: BadEvent): string {
  const place =
    topic === undefined
      ? `at the window or timer of time ${timeMs}`
      : `at offset ${offset} of partition ${partition} of '${topic}'`
  return key === undefined ? place : `${place}, key ${JSON.stringify(key.slice(0, 200))}`
}

function shown(data: unknown): unknown {
  try {
    const text = exactJson(stateJson(data))
    return Buffer.byteLength(text) > maxDataBytes ? undefined : JSON.parse(text)
  } catch {
    // The data has a cycle, or is a function.
    return undefined
  }
}
