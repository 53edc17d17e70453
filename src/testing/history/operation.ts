import { AlthingError } from '../../core/contracts/errors.ts'
import type { JsonValue } from '../../core/base/json-value.ts'
import type { CallEvent, EventOutcome, HistoryEvent, ReturnEvent } from './event.ts'
import { show } from './event-fields.ts'

/** A call paired with its result. Checkers take a list of these. */
export interface Operation {
  /** The operation's position in call order, starting at 0. */
  readonly index: number
  /** The id of the calling process, which makes one call at a time. */
  readonly process: string
  /** The name of the operation, such as `get` or `put`. */
  readonly op: string
  /** The key that the operation acts on, if any. */
  readonly key: string | undefined
  /** The argument of the operation. */
  readonly input: JsonValue | undefined
  /** The result; `undefined` unless the outcome is `'ok'` and the operation has one. */
  readonly output: JsonValue | undefined
  /** Whether the call succeeded, failed without effect, or has an unknown outcome. */
  readonly outcome: EventOutcome
  /** When the call began, in the history's unit of time. */
  readonly calledAt: number
  /** When the call returned, or `Infinity` if its outcome is unknown. */
  readonly returnedAt: number
}

interface OpenCall {
  readonly event: CallEvent
  readonly position: number
}

/**
 * Pairs call and return events into operations. Each process's events must be in order, but processes may be
 * interleaved. A call without a return has an unknown outcome. `locate` names an event in errors.
 * @throws `invalid-argument` if a process overlaps calls, returns without a call, goes back in time, or
 * continues after an unknown outcome.
 */
export function pairOperations(
  events: readonly HistoryEvent[],
  locate: (position: number) => string = (position) => `event ${position + 1}`,
): Operation[] {
  const pairing = new Pairing(locate)
  events.forEach((event, position) => {
    pairing.add(event, position)
  })
  return pairing.finish()
}

class Pairing {
  readonly #locate: (position: number) => string
  readonly #open = new Map<string, OpenCall>()
  readonly #lastTime = new Map<string, number>()
  /** For each process whose last outcome was unknown: the position of that event. The process may not act again. */
  readonly #ended = new Map<string, number>()
  readonly #pairs: { call: OpenCall; result: ReturnEvent | undefined }[] = []

  constructor(locate: (position: number) => string) {
    this.#locate = locate
  }

  add(event: HistoryEvent, position: number): void {
    this.#checkProcess(event, position)
    this.#lastTime.set(event.process, event.time)
    if (event.type === 'call') this.#open.set(event.process, { event, position })
    else this.#close(event, position)
  }

  finish(): Operation[] {
    for (const call of this.#open.values()) this.#pairs.push({ call, result: undefined })
    this.#pairs.sort((a, b) => a.call.event.time - b.call.event.time || a.call.position - b.call.position)
    return this.#pairs.map(({ call, result }, index) => toOperation(index, call.event, result))
  }

  #checkProcess(event: HistoryEvent, position: number): void {
    const { process } = event
    const endedAt = this.#ended.get(process)
    if (endedAt !== undefined) {
      const advice = 'give the client a new process id after an unknown outcome'
      const message = `process ${show(process)} acts again after its outcome became unknown at ${this.#locate(endedAt)}; ${advice}`
      throw this.#error(position, 'process', message)
    }
    const last = this.#lastTime.get(process)
    if (last !== undefined && event.time < last) {
      const message = `${event.time} is before ${last}, the time of the previous event of process ${show(process)}`
      throw this.#error(position, 'time', message)
    }
    const open = this.#open.get(process)
    if (event.type === 'call' && open !== undefined) {
      const message = `process ${show(process)} calls ${event.op} while its call at ${this.#locate(open.position)} is open`
      throw this.#error(position, 'process', message)
    }
  }

  #close(event: ReturnEvent, position: number): void {
    const call = this.#open.get(event.process)
    if (call === undefined) {
      const message = `process ${show(event.process)} has a result without a preceding call`
      throw this.#error(position, 'process', message)
    }
    for (const field of ['op', 'key', 'id'] as const) {
      const asked = call.event[field]
      const answered = event[field]
      if (answered === undefined || asked === answered || (field === 'id' && asked === undefined)) continue
      const message = `${show(answered)} does not match the call at ${this.#locate(call.position)}, where it is ${asked === undefined ? 'absent' : show(asked)}`
      throw this.#error(position, field, message)
    }
    this.#open.delete(event.process)
    if (event.outcome === 'unknown') this.#ended.set(event.process, position)
    this.#pairs.push({ call, result: event })
  }

  #error(position: number, field: string, problem: string): AlthingError {
    return new AlthingError('invalid-argument', `${this.#locate(position)}: field ${field}: ${problem}`, {
      details: { position, field },
    })
  }
}

function toOperation(index: number, call: CallEvent, result: ReturnEvent | undefined): Operation {
  const outcome = result?.outcome ?? 'unknown'
  return {
    index,
    process: call.process,
    op: call.op,
    key: call.key,
    input: call.value,
    output: outcome === 'ok' ? result?.value : undefined,
    outcome,
    calledAt: call.time,
    returnedAt: result === undefined || outcome === 'unknown' ? Number.POSITIVE_INFINITY : result.time,
  }
}
