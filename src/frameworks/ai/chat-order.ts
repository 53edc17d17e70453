// Keeps a chat's turns in order. It performs what `turn-list.ts` decides: it starts, releases and terminates runs.
//
// A waiting turn is a run with a long delay. The commit that starts or releases a run also changes the list, and so
// does the one that completes it. Each ending that leaves work to do reaches a durable hook, which calls `advance`.
import { Workflow } from '../../blocks/workflows/api/workflow.ts'
import type { WorkflowStatus } from '../../blocks/workflows/model/workflow-status.ts'
import { ifError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ChatReading, ChatState } from './chat-state.ts'
import type { WhenBusy } from './conversation.ts'
import { currentOf, endingIdOf, isOpen, type ListedTurn, maxOpenTurns, nextOf } from './turn-list.ts'
import { reopened, stopped, type TurnList, withChange, withTurn } from './turn-list.ts'
import { type NewTurn, steps, type TurnInput, type TurnRecords } from './turn-records.ts'

/** The input of a run of `NAME.end`. With `turn` it saves that turn, and otherwise it ends the chat's hold. */
export interface EndInput {
  readonly chat: string
  readonly turn?: string
  /** The turn's record as JSON, unless that is large. With it, a failing save can outlast the turn's `keepFor`. */
  readonly copy?: string | undefined
}

export interface OrderParts {
  readonly world: World
  readonly state: ChatState
  readonly records: TurnRecords
  readonly runs: Workflow<TurnInput, string>
  /** Absent if the application saves nothing. */
  readonly endRuns: Workflow<EndInput | undefined, void> | undefined
}

/** Nobody waits longer than this for a save. Later turns and the page then get the message from Althing. */
export const saveWaitMs = 5_000

/** A waiting save checks this often whether an operator has ended the one before it. */
export const orderCheckMs = 300_000

const maxCopyChars = 4 * 1024 * 1024

/** The name of the hook that hears of each turn's end. */
export const endHook = steps.end

export class ChatOrder {
  readonly #parts: OrderParts

  constructor(parts: OrderParts) {
    this.#parts = parts
  }

  /**
   * Stores a turn in one commit with its place in the list. Resolves with false if the chat or its shared
   * messages have changed since they were read, or the turn exists. Throws `overloaded`.
   */
  async add(
    reading: ChatReading,
    turn: ListedTurn,
    { input, commit }: NewTurn,
    { tags, whenBusy }: { readonly tags: string[]; readonly whenBusy: WhenBusy },
  ): Promise<boolean> {
    const { world, state, runs } = this.#parts
    assertRoom(reading.list)
    const list = withTurn(reading.list, turn, whenBusy, world.clock.wallMs())
    const isRunning = currentOf(list)?.id === turn.id
    const options = {
      id: turn.id,
      key: input.user,
      tags,
      onEnd: endHook,
      delay: isRunning ? undefined : '365d',
    } as const
    const { compare, then } = (await state.writesOf(reading, list)).request
    const request = {
      compare: [...compare, ...(commit?.compare ?? [])],
      then: [...then, ...(commit?.then ?? [])],
    }
    if (!(await Workflow.startWith(runs, input, options, { request }))) return false
    if (!isRunning) await this.advance(reading.key, false)
    return true
  }

  /**
   * Stops the running turn and the user's waiting ones, for the user's Stop or `by` a turn that is about to be added.
   * It waits a little for their saves, and tries a failing one now.
   */
  async stop(key: string, by?: ListedTurn): Promise<void> {
    // A request that stops the previous turn must not stop its own, which a copy of it may have added meanwhile.
    const change = (turns: TurnList) =>
      turns.some(({ id }) => id === by?.id) ? undefined : stopped(turns, by)
    const list = (await this.#parts.state.change(key, change)) ?? []
    const ending = list.filter((turn) => isOpen(turn) && (turn.state !== 'waiting' || turn.isStopped))
    if (list.some(isOpen)) await this.retrySaves(key, ending)
  }

  /** Lets a resumed or restarted turn run again. Resolves with false if it is void. */
  async reopen(key: string, id: string, rerun: string): Promise<boolean> {
    const { state } = this.#parts
    const earlier = (await state.read(key)).list.find((turn) => turn.id === id && turn.rerun !== rerun)
    if ((await state.change(key, (list) => reopened(list, id, rerun))) === undefined) return false
    if (earlier !== undefined) await this.#releaseSave(endingIdOf(earlier))
    return true
  }

  /** Waits a little for the saves of a resumed turn's earlier endings. Resolves with whether they are over. */
  async outlastsEarlierSaves(list: TurnList, id: string): Promise<boolean> {
    const { world, endRuns } = this.#parts
    for (const ending of list.find((turn) => turn.id === id)?.follows ?? []) {
      const status = await endRuns?.status(ending).catch(ifError('not-found'))
      if (endRuns === undefined || status === undefined || status.endMs !== undefined) continue
      // Its next attempt finds that it is void, and ends without a call.
      if (status.parked !== undefined || isInBackoff(status, world.clock.wallMs()))
        await endRuns.retry(ending)
      const failure = await endRuns.result(ending, { timeout: saveWaitMs }).catch((error: unknown) => error)
      if (failure !== undefined && !isAlthingError(failure, 'failed')) return false
    }
    return true
  }

  /** Tries a failing save now, and waits until these turns are saved. It gives up once a save is slow or fails again. */
  async retrySaves(key: string, turns: TurnList): Promise<TurnList> {
    const failuresById = new Map(turns.map(({ id, failures = 0 }) => [id, failures]))
    const isOver = (list: TurnList): boolean => {
      const first = list.find((turn) => isOpen(turn) && failuresById.has(turn.id))
      return (
        first === undefined ||
        first.state === 'saving' ||
        (first.failures ?? 0) > (failuresById.get(first.id) ?? 0)
      )
    }
    await this.advance(key)
    return await this.#parts.state.until(key, isOver, saveWaitMs)
  }

  /** Does all that is due. Any process may call it at any time. Without `retries`, a failing save keeps its backoff. */
  async advance(key: string, retries = true): Promise<void> {
    for (let hasChanged = true; hasChanged;) {
      const reading = await this.#parts.state.read(key)
      hasChanged = (await this.#advanceTurns(reading)) || (await this.#advanceSaves(reading, retries))
    }
  }

  statusOf(id: string): Promise<WorkflowStatus | undefined> {
    return this.#parts.runs.status(id).catch(ifError('not-found'))
  }

  /** Resolves with true if the list may have changed. */
  async #advanceTurns(reading: ChatReading): Promise<boolean> {
    const { world, state, records, runs, endRuns } = this.#parts
    const { key, list } = reading
    const next = nextOf(list, world.clock.wallMs())
    if (next === undefined) return false
    const { id } = next.turn
    const status = await this.statusOf(id)
    if (status === undefined || status.endMs !== undefined) return await this.#markEnded(reading, id, status)
    if (next.do === 'begin') {
      await Workflow.releaseWith(
        runs,
        id,
        await state.writesOf(reading, withChange(list, id, { state: 'running' })),
      )
      return true
    }
    if (next.do === 'hold') {
      const current = currentOf(list) as ListedTurn
      const at = new Date(current.holdsUntilMs as number)
      await endRuns?.start({ chat: key }, { id: `${endingIdOf(current)}-hold`, at })
    }
    // A turn whose first save has begun is complete, and ends by itself.
    if (next.do !== 'stop' || isSaving(status)) return false
    // The turn stores its calls' results and then reads the list, so it finds the stop if this has not found those.
    const mayFinish = next.turn.finishesCalls === true && status.parked === undefined
    if (mayFinish && (await records.runsApprovedCall(id))) return false
    await runs
      .terminate(id, { reason: 'the user stopped it, or sent another message' })
      .catch(ifError('not-found'))
    return true
  }

  async #advanceSaves(reading: ChatReading, retries: boolean): Promise<boolean> {
    const { world, state, endRuns } = this.#parts
    const { list } = reading
    for (const turn of list.filter((each) => each.state === 'saving' || each.state === 'unsaved')) {
      const id = endingIdOf(turn)
      const isFirst = turn === list.find(isOpen)
      const status = await (turn.state === 'saving'
        ? this.statusOf(turn.id)
        : endRuns?.status(id).catch(ifError('not-found')))
      if (turn.state === 'saving') {
        if (status === undefined || status.endMs !== undefined)
          return await this.#markEnded(reading, turn.id, status)
      } else if (endRuns === undefined || status?.endMs !== undefined) {
        // The save was refused for good, or an operator has ended it.
        await state.replace(reading, withChange(list, turn.id, { state: 'saved' }))
        return true
      } else if (status === undefined) {
        // The save before it may have finished meanwhile.
        if (!(await this.#startSave(reading, turn, isFirst)) || !isFirst) return true
      } else if (isFirst && status.dueMs !== undefined) await this.#releaseSave(id)
      else if (isFirst && retries && isInBackoff(status, world.clock.wallMs()))
        await endRuns.retry(id).catch(ifError('not-found'))
    }
    return false
  }

  /**
   * A save behind others is delayed until it is the first. One that polled could miss its wake-up in mid-attempt.
   * Returns false if the list has changed: after an erasure, nobody would delete the save's copy of the messages.
   */
  async #startSave(
    { key: chat, compare }: ChatReading,
    turn: ListedTurn,
    isFirst: boolean,
  ): Promise<boolean> {
    const { records, endRuns } = this.#parts
    const record = await records.read(turn.id)
    const text = record && records.copyOf(record)
    const copy = text !== undefined && text.length <= maxCopyChars ? text : undefined
    const options = {
      id: endingIdOf(turn),
      key: record?.request.user,
      delay: isFirst ? undefined : orderCheckMs,
    }
    const writes = { request: { compare, then: [] } }
    return (
      endRuns === undefined ||
      (await Workflow.startWith(endRuns, { chat, turn: turn.id, copy }, options, writes))
    )
  }

  /** Ends the delay of a save. One that is no longer wanted then ends without a call. */
  async #releaseSave(id: string): Promise<void> {
    const { endRuns } = this.#parts
    if (endRuns !== undefined) await Workflow.releaseWith(endRuns, id, { request: { compare: [], then: [] } })
  }

  async #markEnded(reading: ChatReading, id: string, status: WorkflowStatus | undefined): Promise<true> {
    const hasSaved = status?.steps.some(({ name, state }) => name === steps.end && state === 'done')
    const state = hasSaved === false && this.#parts.endRuns !== undefined ? 'unsaved' : 'saved'
    // Whoever has ended the turn may not have ended its stream yet. Its save and the next prompt need the same words.
    if (hasSaved === false) await Workflow.endOutput(this.#parts.runs, id)
    await this.#parts.state.replace(reading, withChange(reading.list, id, { state }))
    return true
  }
}

/** A retry would repeat an attempt that is running, so only a save that waits for its next one gets it. */
function isInBackoff({ steps: all }: WorkflowStatus, nowMs: number): boolean {
  return all.some(({ state, dueMs = 0 }) => state === 'retrying' && dueMs > nowMs)
}

/** Whether the run's first attempt to save is in flight. */
function isSaving(status: WorkflowStatus): boolean {
  return status.steps.some(
    ({ name, state, error }) => name === steps.end && state !== 'done' && error === undefined,
  )
}

export function assertRoom(list: TurnList): void {
  if (list.filter(isOpen).length < maxOpenTurns) return
  throw refusal(
    'overloaded',
    `this chat has ${maxOpenTurns} turns that wait to run or to be saved; retry later`,
  )
}
