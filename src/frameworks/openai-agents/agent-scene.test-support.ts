import {
  type AgentOutputItem,
  type Model,
  type ModelRequest,
  setTraceProcessors,
  setTracingDisabled,
  Usage,
  withGenerationSpan,
} from '@openai/agents'
import { afterAll, beforeAll } from 'vitest'
import { reportOnce } from './index.ts'

const usage = { requests: 1, inputTokens: 9, outputTokens: 2, totalTokens: 11 }

/** Streams each text in two halves. Like the real models, it opens a span for each call. */
export function modelOf(
  reply: (request: ModelRequest) => AgentOutputItem[] | Promise<AgentOutputItem[]>,
): Model {
  const traced = (request: ModelRequest) => withGenerationSpan(async () => await reply(request))
  return {
    getResponse: async (request) => ({ usage: new Usage(usage), output: await traced(request) }),
    async *getStreamedResponse(request) {
      const output = await traced(request)
      for (const part of output.flatMap((item) =>
        item.type === 'message' && item.role === 'assistant' ? item.content : [],
      ))
        if (part.type === 'output_text')
          for (const delta of [part.text.slice(0, 3), part.text.slice(3)])
            yield { type: 'output_text_delta', delta }
      yield { type: 'response_done', response: { id: 'r', usage, output: output as never } }
    },
  }
}

/** Replaces OpenAI's hosted exporter. The list gets each trace, and each span that ends. */
export function useSpans(): string[] {
  const spans: string[] = []
  const ignore = async (): Promise<void> => {}
  beforeAll(() => {
    const processor = reportOnce({
      onTraceStart: async () => void spans.push('trace'),
      onSpanEnd: async ({ spanData }) =>
        void spans.push(`${spanData.type} ${Reflect.get(spanData, 'name') ?? ''}`.trim()),
      onTraceEnd: ignore,
      onSpanStart: ignore,
      shutdown: ignore,
      forceFlush: ignore,
    })
    setTraceProcessors([processor])
    setTracingDisabled(false)
  })
  afterAll(() => setTracingDisabled(true))
  return spans
}
