// A sub-agent is a tool whose own model calls and tools are steps of its parent's run. So it survives a crash, and
// stops with its parent, without a workflow of its own.
import { readUIMessageStream, type Tool, type ToolExecutionOptions, type UIMessage } from 'ai'
import { checkFunction, invalidArgument } from '../../core/contracts/errors.ts'
import { agentMark, inWorkflow, type SubAgentParts } from './durable-tools.ts'
import type { AnswerStream, CallLimits, MakeDurable } from './stream-options.ts'
import { parentSignals, type WithParentSignals } from './time-limits.ts'

/** The DOM's types lack `from`, and a project may load them. */
const Streams = ReadableStream as unknown as {
  from<T>(source: ReadableStream<T> | AsyncIterable<T>): ReadableStream<T>
}

/** The error text of a UI message stream without `onError`. */
const maskedError = 'An error occurred.'

/** What a sub-agent's `answer` gets besides its input: the SDK's options of a tool, and its own `durable`. */
export interface SubAgentCall extends ToolExecutionOptions<unknown> {
  /** Pass the settings of each call of the AI SDK through this. */
  readonly durable: MakeDurable
}

/** The fields of the SDK's `tool`, with `answer` in place of `execute`. */
export interface SubAgentOptions<Input>
  extends Pick<Tool<Input, UIMessage>, 'description' | 'title' | 'inputSchema' | 'toModelOutput'> {
  /** Returns the sub-agent's UI message stream. It runs again at each replay, as a chat's `answer` does. */
  answer(this: void, input: Input, call: SubAgentCall): AnswerStream | PromiseLike<AnswerStream>
}

/**
 * Makes a tool that runs another agent. Its message grows on the page as the tool's preliminary result, and the
 * parent's model gets its last text. Pass the tool to `durable`.
 *
 * @example
 * ```ts
 * import { type LanguageModel, streamText } from 'ai'
 * import { subAgent } from 'althing/ai'
 * import { z } from 'zod'
 * declare const model: LanguageModel
 * const research = subAgent({
 *   inputSchema: z.object({ topic: z.string() }),
 *   answer: ({ topic }, { durable }) => streamText(durable({ model, prompt: topic })).toUIMessageStream(),
 * })
 * ```
 */
export function subAgent<Input>(options: SubAgentOptions<Input>): Tool<Input, UIMessage> {
  const { answer, ...fields } = options ?? {}
  checkFunction('answer', answer)
  async function* execute(input: Input, call: ToolExecutionOptions<unknown>): AsyncGenerator<UIMessage> {
    const parts = (call as { readonly [agentMark]?: () => SubAgentParts })[agentMark]?.()
    if (parts === undefined) throw invalidArgument('tools', 'a sub-agent', 'one that is passed to durable()')
    const inherited = { [parentSignals]: (call as WithParentSignals)[parentSignals] }
    const durable = (settings: never, limits?: CallLimits) =>
      parts.durable(settings, { ...limits, ...inherited })
    const stream = Streams.from(await answer(input, { ...call, durable: durable as MakeDurable }))
    try {
      yield* readUIMessageStream({ stream, terminateOnError: true })
    } catch (error) {
      // The default text would tell the parent's model nothing.
      throw Object(error).message === maskedError ? (parts.failure ?? error) : error
    }
  }
  const toModelOutput = ({ output }: { output: UIMessage | undefined }) => {
    const value = output?.parts?.findLast((part) => part.type === 'text')?.text ?? ''
    return { type: 'text', value } as const
  }
  return inWorkflow({ toModelOutput, ...fields, execute } as Tool) as Tool<Input, UIMessage>
}
