// A turn is a workflow. Each model call and tool call is a step, so a crash repeats only the one that was running.
import type { ModelMessage, UIMessageChunk } from 'ai'
import { type Althing, isAlthingError } from 'althing'
import type { LiveOutput, LiveStream } from 'althing/messaging'
import type { Saga } from 'althing/transactions'
import { askModel } from './model.ts'
import { callService, type ToolCall, type ToolName } from './tools.ts'

export interface Outcome {
  readonly id: string
  readonly answer?: string
  readonly error?: string
}

interface Input {
  readonly agent: string
  readonly id: string
  readonly messages: ModelMessage[]
}

interface Agent {
  readonly saga: Saga
  readonly tools: ToolName[]
  /** A sub-agent has none: the user sees only its result. */
  readonly live?: LiveStream<UIMessageChunk>
}

const maxRounds = 20
const slowCall = { timeout: '5m', backoff: { first: '1s' } }
const worker = { concurrency: 1_000, abortOnCancel: true }

/** The retention covers the wait for an approval. */
export const outputOf = (althing: Althing, agent: string, turn: string) =>
  althing.bus.live<UIMessageChunk>(`${agent}/${turn}`, { retention: '2h' })

export function openTurns(althing: Althing, finish: (agent: string, outcome: Outcome) => Promise<void>) {
  async function takeTurn(saga: Saga, { agent, id, messages }: Input): Promise<void> {
    const live = outputOf(althing, agent, id)
    const outcome = await loop({ saga, live, tools: ['search', 'sendMail', 'research'] }, messages).then(
      (answer) => ({ id, answer }),
      ifFailed({ id, error: 'the model failed' }),
    )
    await saga.step('finish', () => finish(agent, outcome), { attempts: 1_000 })
  }

  async function loop(agent: Agent, messages: ModelMessage[]): Promise<string> {
    let answer = ''
    for (let round = 1; ; round++) {
      const tools = round < maxRounds ? agent.tools : []
      const reply = await streamedStep(agent, 'model', (output) => askModel(messages, tools, output))
      answer += reply.text
      if (reply.isFinal || round === maxRounds) return answer
      messages.push(...reply.messages)
      for (const call of reply.calls) {
        const { toolCallId, toolName } = call
        const value = await runTool(agent, call).catch(ifFailed('The tool failed.'))
        await show(agent, { type: 'tool-output-available', toolCallId, output: value })
        const output = { type: 'text', value } as const
        messages.push({ role: 'tool', content: [{ type: 'tool-result', toolCallId, toolName, output }] })
      }
    }
  }

  async function runTool(agent: Agent, call: ToolCall): Promise<string> {
    const { saga } = agent
    if (call.toolName === 'research') return await saga.child('research', researchers, call.input.topic)
    if (call.toolName === 'sendMail' && !(await isApproved(agent, call))) return 'The user did not approve.'
    return await saga.step(call.toolName, (step) => callService(call, step), slowCall)
  }

  const research = (saga: Saga, topic: string) =>
    loop({ saga, tools: ['search'] }, [{ role: 'user', content: topic }])
  const researchers = althing.workflows.saga('research', research, worker)
  return althing.workflows.saga('turn', takeTurn, worker)
}

/** The wait occupies no process. */
async function isApproved(agent: Agent, { toolCallId }: ToolCall): Promise<boolean> {
  const { saga } = agent
  const approvalId = saga.uuid()
  await show(agent, { type: 'tool-approval-request', toolCallId, approvalId })
  const first = await saga.race({
    decision: saga.waitFor<boolean>(approvalId),
    silence: saga.sleep('approval', '1h'),
  })
  return first.value === true
}

/** A step that adds a part to the answer. If it runs again, it replaces that part. */
function streamedStep<Result>(
  { saga, live }: Agent,
  name: string,
  work: (output: Omit<LiveOutput<UIMessageChunk>, 'flush'>) => Promise<Result>,
): Promise<Result> {
  if (live === undefined) return saga.step(name, ({ signal }) => work({ signal, write() {} }), slowCall)
  return saga.step<Result>(name, (step) => live.produce(step, work, { append: true }), slowCall)
}

async function show(agent: Agent, chunk: UIMessageChunk): Promise<void> {
  if (agent.live) await streamedStep(agent, 'show', async ({ write }) => write(chunk))
}

/** Handles a step that has used up its attempts. A bug in this file still parks the turn until you deploy a fix. */
function ifFailed<Value>(value: Value) {
  return (error: unknown): Value => {
    if (isAlthingError(error, 'failed')) return value
    throw error
  }
}
