// The coordinator of the commit protocols. Each protocol is written as a workflow, and so gets the engine's journal,
// crash recovery and operator tools. A "party" is a participant's name, and a "branch" its share of one transaction.
import type { Duration } from '../../../core/base/duration.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { judgeFailure } from '../../../core/retries/judge-failure.ts'
import { retryHintOf, withRetryHint } from '../../../core/retries/retry-errors.ts'
import type { BranchCall } from '../../../protocols/commit/branch-rules.ts'
import { type Ballot, ballotStep } from '../../../protocols/commit/decision.ts'
import type { StepContext } from '../../workflows/engine/workflow-context.ts'
import type { RunContext } from '../../workflows/engine/run-context.ts'
import type { Participant } from './participant.ts'

export const commitProtocols = ['2pc', '3pc', 'tcc', 'saga'] as const

/** Two-phase commit, three-phase commit, try-confirm-cancel, or a saga. */
export type CommitProtocol = (typeof commitProtocols)[number]

export type Participants = Readonly<Record<string, Participant<never>>>

/** The payload for each participant, by name. Omitted participants take no part in the transaction. */
export type Payloads<Parties> = {
  readonly [Name in keyof Parties]?: Parties[Name] extends Participant<infer Payload> ? Payload : never
}

const maxParties = 64
const extraCalls = { '2pc': [], tcc: [], '3pc': ['precommit', 'state'], saga: ['compensate'] } as const

export function checkParticipants(participants: Participants, protocol: CommitProtocol): void {
  if (!commitProtocols.includes(protocol))
    throw invalidArgument('protocol', protocol, "'2pc', '3pc', 'tcc' or 'saga'")
  const all = Object.entries(participants ?? {})
  if (all.length === 0 || all.length > maxParties)
    throw invalidArgument('participants', participants, `an object of 1 to ${maxParties} participants`)
  for (const [name, participant] of all) {
    if (!/^[\w-]{1,64}$/.test(name))
      throw invalidArgument('participants', name, "named with up to 64 letters, digits, '_' or '-'")
    for (const call of ['prepare', 'commit', 'abort', ...extraCalls[protocol]] as const)
      if (typeof participant?.[call] !== 'function')
        throw invalidArgument(
          `participants.${name}.${call}`,
          undefined,
          `a function, for protocol ${protocol}`,
        )
  }
}

export function checkPayloads(participants: Participants, payloads: unknown): void {
  const names = Object.keys(payloads ?? {})
  if (names.length > 0 && names.every((name) => Object.hasOwn(participants, name))) return
  const expected = `an object with payloads for some of ${Object.keys(participants).join(', ')}`
  throw invalidArgument('input', names, expected)
}

/** One execution of a transaction, which a replay repeats. It keeps the protocol that the transaction began with. */
export class Commit {
  readonly #workflow: RunContext
  readonly #participants: Participants
  readonly #payloads: Readonly<Record<string, never>>
  readonly #parties: readonly string[]
  readonly #timeout: Duration

  constructor(saga: RunContext, participants: Participants, payloads: unknown, timeout: Duration) {
    this.#workflow = saga
    this.#participants = participants
    this.#payloads = payloads as Readonly<Record<string, never>>
    this.#parties = Object.keys(this.#payloads)
    this.#timeout = timeout
  }

  /** A saga commits each party in turn. The other protocols prepare all, store the decision, and then commit all. */
  async run(): Promise<void> {
    const saga = this.#workflow
    const { kind } = saga.record
    if (kind === 'saga' || kind === 'tcc')
      for (const party of this.#parties) {
        await this.#prepare(party, { attempts: 3 })
        if (kind === 'saga') await this.#commit(party)
      }
    else await this.#vote()
    if (kind === 'saga') return
    await saga.pointOfNoReturn()
    if (kind === '3pc') await this.#precommit()
    await Promise.all(this.#parties.map((party) => this.#commit(party)))
  }

  async #vote(): Promise<void> {
    const { steps, status } = this.#workflow.record
    // Presumed abort: a coordinator that restarts before it has stored its decision aborts.
    if (steps.length > 0 && status.isFinal !== true)
      this.#workflow.rollBack('its coordinator stopped before it had decided')
    const votes = await Promise.allSettled(this.#prepareAll())
    let ballot: Ballot = { missing: this.#parties }
    for (const vote of votes) {
      const event = vote.status === 'fulfilled' ? { prepared: vote.value } : ({ propose: 'abort' } as const)
      ballot = ballotStep(ballot, event)
    }
    if (ballotStep(ballot, { propose: 'commit' }).decision !== 'commit')
      throw votes.find((vote) => vote.status === 'rejected')?.reason
  }

  /** Parties that hold locks are prepared one by one in a fixed order, as no database sees a deadlock across them. */
  #prepareAll(): Promise<string>[] {
    const orderOf = (party: string): string | undefined => this.#participants[party]?.lockOrder
    const prepare = (party: string): Promise<string> =>
      this.#prepare(party, { attempts: 1 }).then(() => party)
    // A replay must reach every recorded prepare, so that each can be aborted.
    const recorded = new Set(this.#workflow.record.steps.map(({ name }) => name))
    const locking = this.#parties
      .filter((party) => orderOf(party) !== undefined && !recorded.has(`prepare ${party}`))
      .sort((a, b) => (`${orderOf(a)}\0${a}` < `${orderOf(b)}\0${b}` ? -1 : 1))
    const parallel = this.#parties.filter((party) => !locking.includes(party)).map(prepare)
    const inOrder: Promise<string>[] = []
    for (const party of locking) inOrder.push(inOrder.at(-1)?.then(() => prepare(party)) ?? prepare(party))
    return [...parallel, ...inOrder]
  }

  #prepare(party: string, { attempts }: { readonly attempts: number }): Promise<void> {
    const undo = this.#workflow.record.kind === 'saga' ? 'compensate' : 'abort'
    return this.#workflow.step(`prepare ${party}`, (context) => this.#call(party, 'prepare', context), {
      attempts,
      timeout: this.#timeout,
      compensate: (_, context) => this.#call(party, undo, context),
      // A proxy may deliver a prepare again after the party has voted no. The abort makes that late call fail.
      isBranch: true,
    })
  }

  #commit(party: string): Promise<void> {
    return this.#workflow.step(`commit ${party}`, (context) => this.#call(party, 'commit', context), {
      timeout: this.#timeout,
    })
  }

  /** A party that refuses its precommit has already aborted without the coordinator. */
  async #precommit(): Promise<void> {
    const ask = (party: string) => (context: StepContext) =>
      this.#call(party, 'precommit', context).then(
        () => true,
        (error: unknown) => (retryHintOf(error).reason === 'rejected' ? false : Promise.reject(error)),
      )
    const answers = this.#parties.map((party) =>
      this.#workflow.step(`precommit ${party}`, ask(party), { timeout: this.#timeout }),
    )
    if ((await Promise.all(answers)).includes(false))
      this.#workflow.rollBack('a participant timed out waiting for the coordinator, and aborted')
  }

  async #call(party: string, call: BranchCall, { token, signal }: StepContext): Promise<void> {
    const { kind, identity } = this.#workflow.record
    const participant = this.#participants[party]
    if (participant?.[call] === undefined)
      throw new Error(
        `this coordinator has no participant ${party} that can ${call}: define the same participants in every process that runs the transaction`,
      )
    const parties = kind === '3pc' ? this.#parties : undefined
    const branch = { id: `${identity.nonce}.${party}`, attempt: token, parties, signal }
    try {
      await (call === 'prepare'
        ? participant.prepare(branch, this.#payloads[party] as never)
        : participant[call](branch))
    } catch (error) {
      throw kind === 'saga' ? error : asOrdinaryFailure(error)
    }
  }
}

/**
 * Keeps an error's HTTP status from parking the transaction, since the other participants hold locks. A failed
 * `prepare` aborts it, and any later call is retried. Only the participant's own `reject` is final.
 */
function asOrdinaryFailure(error: unknown): unknown {
  if (typeof error !== 'object' || error === null || Object.keys(retryHintOf(error)).length > 0) return error
  return withRetryHint(error as Error, { minDelayMs: judgeFailure(error).retryAfterMs })
}
