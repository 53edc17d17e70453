// The SDK ends its loop when a call needs a person's approval, and awaits the policies of parallel calls one by one.
// So the SDK is told to go ahead, and each call waits for its token just before it runs.
import type { ToolApprovalConfiguration, ToolApprovalStatus, ToolSet, UIMessageChunk } from 'ai'
import { digestOf } from '../../core/block/digest.ts'
import { withEffect } from '../../core/block/step-origin.ts'
import { ifError, invalidArgument } from '../../core/contracts/errors.ts'
import type { ApprovalAnswer } from './durable-options.ts'
import { nameOf, show, type ToolCall, type Turn } from './turn.ts'

type Policy = ToolApprovalConfiguration<ToolSet, never>
type Call = Omit<ToolCall, 'input'>
type Verdict = Exclude<ApprovalAnswer, boolean>
type Rule<Result> = Result | ((...given: never[]) => Result | PromiseLike<Result>)

export class ToolApprovals {
  readonly #turn: Turn
  readonly #tools: ToolSet
  /** The calls that need a person, each with the policy's reason. None is removed, so a repeated id cannot slip through. */
  readonly #asked = new Map<string, string | undefined>()

  constructor(turn: Turn, tools: ToolSet = {}) {
    this.#turn = turn
    this.#tools = tools
  }

  /** Replaces the setting `toolApproval`. */
  policy(policy: Policy): Policy {
    if (typeof policy === 'function') return (options) => this.#decide(options.toolCall, policy, [options])
    const entries = Object.entries(policy).map(([toolName, rule]) => {
      if (!rule || !Object.hasOwn(this.#tools, toolName)) return [toolName, rule]
      if (typeof rule !== 'function' && statusOf(rule).type === 'user-approval') this.#assertHeard(toolName)
      const decide = (input: unknown, options: Pick<Call, 'toolCallId'>) =>
        this.#decide({ toolName, toolCallId: options.toolCallId }, rule, [input, options])
      return [toolName, decide]
    })
    return Object.fromEntries(entries)
  }

  /** Replaces a tool's own `needsApproval`. */
  needOf(toolName: string, { needsApproval }: ToolSet[string]): ToolSet[string]['needsApproval'] {
    if (!needsApproval) return undefined
    return async (input: unknown, options: Pick<Call, 'toolCallId'>) => {
      const call = { toolName, toolCallId: options.toolCallId }
      if (await this.#evaluate(call, needsApproval, [input, options])) this.#ask(call)
      return false
    }
  }

  /** Resolves once the call may run. Rejects with the denial that the model gets. */
  async pass(call: ToolCall): Promise<void> {
    const [name, { toolCallId }] = [nameOf(call), call]
    if (!this.#asked.has(name)) return
    const { workflow, onApproval, approvalTimeout = '1d' } = this.#turn
    const reason = this.#asked.get(name)
    const { token, expiresAtMs, wait } = await workflow.createToken<unknown>(`approval of ${name}`, {
      timeout: approvalTimeout,
    })
    // The reader of the stream need not be the person whom `onApproval` asks. Some models reuse a call's id.
    const approvalId = onApproval === undefined ? token : digestOf(token)
    await show(this.#turn, `request for ${name}`, [
      { type: 'tool-approval-request', approvalId, toolCallId, reason },
    ])
    if (onApproval !== undefined)
      await workflow.step(`ask for ${name}`, async (step) => {
        await onApproval({ ...call, token, expiresAtMs, reason }, step)
      })
    const verdict = (await wait().then(verdictOf, ifError('timeout'))) ?? timedOut
    await show(this.#turn, `answer for ${name}`, answerChunks(approvalId, toolCallId, verdict))
    if (!verdict.approved) throw denial(verdict)
  }

  async #decide(call: Call, rule: Rule<ToolApprovalStatus>, given: unknown[]): Promise<ToolApprovalStatus> {
    const status = statusOf(await this.#evaluate(call, rule, given))
    const { toolName, toolCallId } = call
    if (status.type === 'denied') {
      const approvalId = `denied ${toolCallId}`
      await show(this.#turn, `answer for ${nameOf(call)}`, [
        { type: 'tool-approval-request', approvalId, toolCallId, isAutomatic: true },
        ...answerChunks(approvalId, toolCallId, { approved: false, reason: status.reason }),
      ])
    }
    if (status.type !== 'user-approval' || this.#tools[toolName]?.execute === undefined) return status
    this.#ask(call, status.reason)
    return 'not-applicable'
  }

  /** A function may look something up, so it is a step. */
  async #evaluate<Result>(call: Call, rule: Rule<Result>, given: unknown[]): Promise<Result> {
    if (typeof rule !== 'function') return rule
    const evaluate = async (): Promise<Result> => await Reflect.apply(rule, undefined, given)
    return await this.#turn.workflow.step(`check ${nameOf(call)}`, evaluate, withEffect('none', {}))
  }

  #ask(call: Call, reason?: string): void {
    this.#assertHeard(call.toolName)
    this.#asked.set(nameOf(call), reason)
  }

  #assertHeard(toolName: string): void {
    const allowed = `a function, unless live is set: nobody would get the token that approves ${toolName}`
    if ((this.#turn.live ?? this.#turn.onApproval) === undefined)
      throw invalidArgument('onApproval', undefined, allowed)
  }
}

const timedOut: Verdict = { approved: false, reason: 'nobody answered in time' }

function statusOf(status: ToolApprovalStatus): Extract<ToolApprovalStatus, object> {
  return typeof status === 'object' ? status : { type: status ?? 'not-applicable' }
}

/** The answer may come straight from a request, so only `true` approves. */
function verdictOf(answer: unknown): Verdict {
  const { approved = answer, reason } = Object(answer) as Partial<Record<keyof Verdict, unknown>>
  return { approved: approved === true, reason: typeof reason === 'string' ? reason : undefined }
}

function answerChunks(approvalId: string, toolCallId: string, verdict: Verdict): UIMessageChunk[] {
  const response = { type: 'tool-approval-response', approvalId, ...verdict } as const
  return verdict.approved ? [response] : [response, { type: 'tool-output-denied', toolCallId }]
}

function denial({ reason }: Verdict): Error {
  const error = new Error(`The user did not approve this call${reason ? `: ${reason}` : '.'}`)
  return Object.assign(error, { name: 'ToolCallDenied' })
}
