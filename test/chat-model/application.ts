// The server of a generated chat. It is the same code with and without Althing, apart from `durable`.
import { setTimeout as sleep } from 'node:timers/promises'
import { createAnthropic } from '@ai-sdk/anthropic'
import { createOpenAI } from '@ai-sdk/openai'
import * as ai from 'ai'
import { z } from 'zod'
import type { Program } from './program.ts'

export interface Surroundings {
  readonly program: Program
  readonly url: string
  readonly telemetry: ai.Telemetry
  readonly durable: <Settings extends { readonly model: unknown }>(settings: Settings) => Settings
  /** Notes a callback, or the run of a tool. */
  readonly note: (what: string) => void
  /** The most steps that `stopWhen` has seen for the current request, in any replay. */
  readonly progress: { steps: number }
  readonly onEnd?: (ending: { readonly messages: ai.UIMessage[] }) => void
}

type Writer = ai.UIMessageStreamWriter | undefined

const inputSchema = ai.zodSchema(z.object({ to: z.string() }))

export const maskError = (error: unknown): string => `masked ${(error as Error | undefined)?.name}`

export async function answer(
  around: Surroundings,
  messages: ai.UIMessage[],
): Promise<ReadableStream<ai.UIMessageChunk>> {
  const { program, onEnd } = around
  if (program.loadsFirst) await sleep(3)
  const ids = program.namesMessages ? ai.generateId : undefined
  const whole = { originalMessages: messages, ...(onEnd && { onEnd }) }
  const onError = program.masksErrors ? maskError : undefined
  const uiStream = async (writer: Writer) =>
    (await resultOf(around, messages, writer)).toUIMessageStream({
      ...(writer === undefined && { ...whole, generateMessageId: ids }),
      onError,
      sendReasoning: program.sendsReasoning,
      messageMetadata: ({ part }) =>
        program.hasMetadata && part.type === 'finish'
          ? { tokens: part.totalUsage.totalTokens }
          : program.hasMetadata && part.type === 'start'
            ? { model: 'main' }
            : undefined,
    })
  if (!program.hasWriter) return await uiStream(undefined)
  return ai.createUIMessageStream({
    ...whole,
    onError,
    async execute({ writer }) {
      writer.write({ type: 'start' })
      writer.write({ type: 'data-begun', data: messages.length })
      const title = program.hasTitle
        ? ai.streamText({ ...around.durable({ model: modelOf(around, 'title') }), prompt: 'Name it' })
        : undefined
      writer.merge(await uiStream(writer))
      if (title !== undefined) writer.write({ type: 'data-title', id: 'title', data: await title.text })
    },
  })
}

async function resultOf(around: Surroundings, uiMessages: ai.UIMessage[], writer: Writer) {
  const { program, durable, note, telemetry, progress } = around
  const isPast = (steps: number): boolean => program.readsProgress && steps < progress.steps
  const isSpent = ({ steps }: { steps: unknown[] }): boolean => {
    progress.steps = Math.max(progress.steps, steps.length)
    return isPast(steps.length) || steps.length === program.maxSteps
  }
  const tools = toolsOf(around, writer)
  const settings = {
    model: modelOf(around, 'main'),
    tools,
    toolApproval: approvalsOf(program),
    stopWhen: program.readsProgress ? isSpent : ai.isStepCount(program.maxSteps),
    maxOutputTokens: 500,
    telemetry: { integrations: telemetry },
    ...(program.signsApprovals && { experimental_toolApprovalSecret: 'a secret of thirty-two characters' }),
    ...(program.repairs && { repairToolCall: repair }),
    ...(program.preparesSteps && {
      prepareStep: ({ stepNumber }: { stepNumber: number }) => ({
        ...(stepNumber === 1 && { model: modelOf(around, 'second') }),
        ...(isPast(stepNumber + 1) && { activeTools: [] }),
      }),
    }),
    onStepStart: ({ stepNumber }: { stepNumber: number }) => note(`onStepStart ${stepNumber}`),
    onStepEnd: ({ usage, text }: { usage: ai.LanguageModelUsage; text: string }) =>
      note(`onStepEnd ${usage.totalTokens} ${text}`),
    onToolExecutionEnd: ({ toolCall }: { toolCall: { toolCallId: string } }) =>
      note(`onToolExecutionEnd ${toolCall.toolCallId}`),
    onEnd: ({ usage }: { usage: ai.LanguageModelUsage }) => note(`onEnd ${usage.totalTokens}`),
    onError: ({ error }: { error: unknown }) => note(`onError ${(error as Error).name}`),
  }
  const call = {
    messages: await ai.convertToModelMessages(uiMessages, { ignoreIncompleteToolCalls: true }),
    experimental_transform: [
      ...(program.redacts ? [redact] : []),
      ...(program.isSmooth ? [ai.smoothStream({ delayInMs: 1 })] : []),
    ],
  }
  if (program.caller === 'streamText') return ai.streamText({ ...durable(settings), ...call })
  const prepareCall = <Call>(given: Call): Call => ({ ...given, tools })
  const unbound = Object.fromEntries(Object.keys(tools).map((name) => [name, ai.tool({ inputSchema })]))
  const own = program.caller === 'agent' ? settings : { ...settings, tools: unbound, prepareCall }
  return await new ai.ToolLoopAgent(durable(own)).stream(call)
}

function modelOf({ program, url: baseURL }: Surroundings, id: string) {
  const options = { baseURL, apiKey: 'none' }
  const named = (name: string) =>
    program.provider === 'openai' ? createOpenAI(options).chat(name) : createAnthropic(options)(name)
  if (!program.hasFallback) return named(id)
  const wrapStream: ai.LanguageModelMiddleware['wrapStream'] = async ({ doStream, params }) => {
    try {
      return await doStream()
    } catch (error) {
      if (!ai.APICallError.isInstance(error) || error.isRetryable) throw error
      return await named('fallback').doStream(params)
    }
  }
  return ai.wrapLanguageModel({ model: named(id), middleware: { wrapStream } })
}

function toolsOf({ program, note }: Surroundings, writer: Writer): ai.ToolSet {
  const toolOf = (work: (id: string) => unknown, more = {}) =>
    ai.tool({
      inputSchema,
      ...more,
      execute: async (_, { toolCallId }) => (
        note(`run ${toolCallId}`), await sleep(2), await work(toolCallId)
      ),
    })
  return {
    look: toolOf((id) => ({ found: id })),
    draft: toolOf(async (id) => {
      writer?.write({ type: 'data-draft', id, data: 'half' })
      writer?.write({ type: 'data-tick', data: id, transient: true })
      await sleep(10)
      writer?.write({ type: 'data-draft', id, data: 'whole' })
      writer?.write({ type: 'data-note', data: id })
    }),
    broken: toolOf(() => Promise.reject(new RangeError('no such order'))),
    odd: toolOf(() => ({
      average: Number.NaN,
      error: new Error('caught'),
      at: new Date(0),
      none: undefined,
    })),
    progress: ai.tool({
      inputSchema,
      async *execute(_, { toolCallId }) {
        note(`run ${toolCallId}`)
        yield { done: false }
        yield await sleep(5, { done: true })
      },
    }),
    mail: toolOf(
      () => 'sent',
      program.approval === 'needsApproval' ? { needsApproval: async () => true } : {},
    ),
    forbidden: toolOf(() => 'done'),
    locate: ai.tool({ inputSchema }),
  }
}

function approvalsOf({ approval }: Program): ai.ToolApprovalConfiguration<ai.ToolSet, never> {
  const forbidden = { type: 'denied', reason: 'not here' } as const
  if (approval === 'needsApproval') return { forbidden }
  if (approval === 'status') return { forbidden, mail: 'user-approval', look: 'approved' }
  if (approval === 'rule')
    return { forbidden: () => forbidden, mail: () => sleep(1, 'user-approval' as const) }
  return ({ toolCall: { toolName } }) =>
    toolName === 'mail' ? 'user-approval' : toolName === 'forbidden' ? forbidden : undefined
}

const repair: ai.ToolCallRepairFunction<ai.ToolSet> = async ({ toolCall }) =>
  toolCall.toolName === 'invented' ? null : { ...toolCall, input: toolCall.input.toLowerCase() }

/** Its result depends on where the deltas are cut. */
const redact: ai.StreamTextTransform<ai.ToolSet> = () =>
  new TransformStream({
    transform: (part, out) =>
      out.enqueue(part.type === 'text-delta' ? { ...part, text: part.text.replace(/\d+/, '#') } : part),
  })
