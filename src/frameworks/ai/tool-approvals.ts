// The SDK ends its loop when a call needs a person's approval, and awaits the policies of parallel calls one by one.
// So the SDK is told to go ahead, and each call waits for its token just before it runs.
import type { ToolApprovalConfiguration, ToolApprovalStatus, ToolSet, UIMessageChunk } from 'ai'
import { asSchema } from 'ai'
import { digestOf } from '../../core/block/digest.ts'
import { withEffect } from '../../core/block/step-origin.ts'
import { ifError, invalidArgument } from '../../core/contracts/errors.ts'
import type { ApprovalAnswer } from './durable-options.ts'
import { nameOf, type ToolCall } from '../agents/tool-step.ts'
import { durableMark, isDurable } from './durable-tools.ts'
import { show, type Turn } from './turn.ts'

type Policy = ToolApprovalConfiguration<ToolSet, never>
type Call = Omit<ToolCall, 'input'>
type Tool = ToolSet[string]
type Question = Parameters<Extract<Policy, (...given: never) => unknown>>[0]
type Verdict = Exclude<ApprovalAnswer, boolean>
type Rule<Result> = Result | ((...given: never[]) => Result | PromiseLike<Result>)

export class ToolApprovals {
  readonly #turn: Turn
  /** The calls that need a person, each with the policy's reason. None is removed, so a repeated id cannot slip through. */
  readonly #asked = new Map<string, string | undefined>()

  /** The calls that got their approval while the SDK asked for it, because their tool might not wait. */
  readonly #approved = new Set<string>()

  /** False in a run whose history has no steps for tools that were changed or added after `durable`. */
  readonly #findsLateTools: boolean

  constructor(turn: Turn) {
    this.#turn = turn
    this.#findsLateTools = turn.pass?.findsLateTools !== false
  }

  /**
   * Replaces the setting `toolApproval`. Only as a function does it see the tool that will really run.
   * It keeps the rules as its fields, so a copy made with `...` still asks for approvals.
   */
  policy(policy: Policy, tools: ToolSet = {}): Policy {
    const isOwn = (toolName: string): boolean => this.#findsLateTools || Object.hasOwn(tools, toolName)
    const toolOf = ({ toolCall: { toolName }, tools: real }: Question): Tool | undefined =>
      isOwn(toolName) ? ownOf(real, toolName) : undefined
    if (typeof policy === 'function')
      return (question) => this.#decide(question.toolCall, toolOf(question), policy, [question])
    const fields = Object.fromEntries(
      Object.entries(policy).map(([name, rule]) => [name, this.#fieldFor(name, rule, ownOf(tools, name))]),
    )
    const decide = async (question: Question): Promise<ToolApprovalStatus> => {
      const { toolCall, messages, runtimeContext } = question
      const { toolName, toolCallId, input } = toolCall
      // The application may have changed a field since.
      const field = ownOf<Rule<ToolApprovalStatus>>(Object.fromEntries(Object.entries(decide)), toolName)
      const isGiven = field === ownOf(fields, toolName)
      const rule = isGiven ? ownOf(policy, toolName) : field
      const tool = ownOf(question.tools, toolName)
      const needs = rule === undefined || rule === null ? tool?.needsApproval : undefined
      const context = typeof (rule ?? needs) === 'function' ? await contextOf(question, tool) : undefined
      const given = [input, { toolCallId, messages, toolContext: context, runtimeContext }]
      if (rule && isOwn(toolName) && (isGiven || this.#findsLateTools))
        return await this.#decide(toolCall, tool, rule, given)
      if (rule) return typeof rule === 'function' ? await Reflect.apply(rule, undefined, given) : rule
      const isNeeded =
        typeof needs === 'function' ? await needs.call(tool, input, { toolCallId, messages, context }) : needs
      return isNeeded ? 'user-approval' : 'not-applicable'
    }
    return Object.defineProperties(decide, Object.getOwnPropertyDescriptors(fields))
  }

  /** In a copy of the policy, the SDK calls this. A run that finds no late tools gets its token there too. */
  #fieldFor(
    toolName: string,
    rule: Rule<ToolApprovalStatus>,
    tool: Tool | undefined,
  ): Rule<ToolApprovalStatus> {
    if (!rule || tool === undefined) return rule
    if (typeof rule !== 'function' && statusOf(rule).type === 'user-approval') this.#assertHeard(toolName)
    if (this.#findsLateTools) return rule
    const own = { ...tool, [durableMark]: true }
    return (input: unknown, options: Pick<Call, 'toolCallId'>) =>
      this.#decide({ toolName, toolCallId: options.toolCallId, input }, own, rule, [input, options])
  }

  /** Replaces a tool's own `needsApproval`. The SDK calls it as a method of the tool that will run. */
  needOf(toolName: string, { needsApproval }: Tool): Tool['needsApproval'] {
    if (!needsApproval) return undefined
    const decide = async (tool: Tool | undefined, input: unknown, options: Pick<Call, 'toolCallId'>) => {
      const call = { toolName, toolCallId: options.toolCallId, input }
      if (!(await checked(this.#turn, call, needsApproval, [input, options]))) return false
      return (await this.#require(call, tool)) !== 'not-applicable'
    }
    return function (this: Tool | undefined, input: unknown, options: Pick<Call, 'toolCallId'>) {
      return decide(this, input, options)
    }
  }

  /** Resolves once the call may run. Rejects with the denial that the model gets. */
  async pass(call: ToolCall): Promise<void> {
    if (this.#approved.delete(nameOf(call)) || !this.#asked.has(nameOf(call))) return
    const verdict = await this.#verdictFor(call)
    if (!verdict.approved) throw denial(verdict)
  }

  async #verdictFor(call: ToolCall): Promise<Verdict> {
    const name = nameOf(call)
    const { toolCallId } = call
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
      await workflow.step(
        `ask for ${name}`,
        async (step) => {
          await onApproval({ ...call, token, expiresAtMs, reason }, step)
        },
        { attempts: this.#turn.pass?.attempts },
      )
    const verdict = (await wait().then(verdictOf, ifError('timeout'))) ?? timedOut
    await show(this.#turn, `answer for ${name}`, answerChunks(approvalId, toolCallId, verdict))
    return verdict
  }

  async #decide(
    { toolName, toolCallId, input }: ToolCall,
    tool: Tool | undefined,
    rule: Rule<ToolApprovalStatus>,
    given: unknown[],
  ): Promise<ToolApprovalStatus> {
    const call = { toolName, toolCallId, input }
    const status = statusOf(await checked(this.#turn, call, rule, given))
    if (status.type === 'denied') {
      const approvalId = `denied ${toolCallId}`
      await show(this.#turn, `answer for ${nameOf(call)}`, [
        { type: 'tool-approval-request', approvalId, toolCallId, isAutomatic: true },
        ...answerChunks(approvalId, toolCallId, { approved: false, reason: status.reason }),
      ])
    }
    if (status.type !== 'user-approval' || tool?.execute === undefined) return status
    return await this.#require(call, tool, status.reason)
  }

  /** A tool that has replaced ours might run at once. So its call waits here, and holds up the SDK. */
  async #require(call: ToolCall, tool: Tool | undefined, reason?: string): Promise<ToolApprovalStatus> {
    this.#assertHeard(call.toolName)
    this.#asked.set(nameOf(call), reason)
    if (isDurable(tool) || (!this.#findsLateTools && durableMark in Object(tool))) return 'not-applicable'
    const verdict = await this.#verdictFor(call)
    if (!verdict.approved) return { type: 'denied', reason: verdict.reason }
    this.#approved.add(nameOf(call))
    return 'not-applicable'
  }

  #assertHeard(toolName: string): void {
    const allowed = `a function, unless live is set: nobody would get the token that approves ${toolName}`
    if ((this.#turn.live ?? this.#turn.onApproval) === undefined)
      throw invalidArgument('onApproval', undefined, allowed)
  }
}

/** A function may look something up, so it is a step. */
export async function checked<Result>(
  turn: Turn,
  call: Call,
  rule: Rule<Result>,
  given: unknown[],
): Promise<Result> {
  if (typeof rule !== 'function') return rule
  const evaluate = async (): Promise<Result> => await Reflect.apply(rule, undefined, given)
  const options = withEffect('none', { attempts: turn.pass?.attempts })
  return await turn.workflow.step(`check ${nameOf(call)}`, evaluate, options)
}

function ownOf<Value>(values: Readonly<Record<string, Value>> | undefined, name: string): Value | undefined {
  return values !== undefined && Object.hasOwn(values, name) ? values[name] : undefined
}

/** The context that the SDK gives to the rule for a tool. */
async function contextOf({ toolsContext, toolCall }: Question, tool: Tool | undefined): Promise<unknown> {
  const context = ownOf<unknown>(toolsContext, toolCall.toolName)
  const result = tool?.contextSchema && (await asSchema<unknown>(tool.contextSchema).validate?.(context))
  if (result?.success === false) throw result.error
  return result ? result.value : context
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
