// Runs a generated chat from its page, and notes all that can be observed.
import { OpenTelemetry } from '@ai-sdk/otel'
import { context, trace } from '@opentelemetry/api'
import { TracerProvider, InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace'
import { createUIMessageStreamResponse, isToolUIPart, type UIMessage } from 'ai'
import { Althing } from '../../src/blocks/althing.ts'
import { openLocalStore } from '../../src/blocks/open-stores.ts'
import { ChatPage, type Route } from '../../src/frameworks/ai/chat-page.test-support.ts'
import { openChat } from '../../src/frameworks/ai/index.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { answer, maskError, type Surroundings } from './application.ts'
import type { Fault, Program } from './program.ts'
import type { Providers } from './provider-server.ts'
import { keptOpen } from './stages.ts'

export interface Observed {
  /** The page's messages and error after each request, and the messages that were saved by then. */
  readonly pages: {
    readonly messages: UIMessage[]
    readonly error: string | undefined
    readonly saved: UIMessage[]
  }[]
  readonly prompts: string[]
  readonly notes: string[]
  readonly transients: string[]
  readonly spans: {
    readonly name: string
    readonly trace: string
    readonly tokens: unknown
    readonly request: number
  }[]
  /** How many things were observed: the points at which a process can fail. */
  points: number
}

interface Server {
  readonly route: Route
  /** Resolves once the message of the last request is saved. */
  settle(): Promise<void>
  fail?(kind: Fault['kind']): void
  close?(): Promise<void>
}

type App = Omit<Surroundings, 'durable'> & Required<Pick<Surroundings, 'onEnd'>>

const photo = { type: 'file', mediaType: 'image/png', url: 'data:image/png;base64,iVBORw0KGgo=' } as const
const maxRequests = 6

export async function runProgram(
  providers: Providers,
  program: Program,
  side: 'alone' | 'althing',
  fault?: Fault,
): Promise<Observed> {
  const seen: Observed = { pages: [], prompts: [], notes: [], transients: [], spans: [], points: 0 }
  const observe = (): void => void (++seen.points === fault?.at && server.fail?.(fault.kind))
  const { url, remove } = providers.add({ program, fault, prompts: seen.prompts, observe })
  const exporter = new InMemorySpanExporter()
  const tracer = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }).getTracer(
    'chat',
  )
  let saved: UIMessage[] = []
  const app: App = {
    program,
    url,
    progress: { steps: 0 },
    telemetry: new OpenTelemetry({ tracer }),
    note: (what) => (seen.notes.push(what), observe()),
    onEnd: ({ messages }) => ((saved = copyOf(messages)), app.note('saved')),
  }
  const server: Server = side === 'alone' ? serverAlone(app) : await serverOnAlthing(app)
  const route: Route = (request) =>
    program.hasRequestSpan
      ? context.with(trace.setSpan(context.active(), tracer.startSpan('request')), () =>
          server.route(request),
        )
      : server.route(request)
  const page = new ChatPage(route, {
    onData: ({ type, data }) => void (type === 'data-tick' && seen.transients.push(String(data))),
  })
  try {
    await converse(page, program, async () => {
      while (page.error?.message.includes('resume the stream') === true) await page.resumeStream()
      await server.settle()
      app.progress.steps = 0
      seen.pages.push({ messages: copyOf(page.messages), error: page.error?.message, saved })
      for (const span of exporter.getFinishedSpans().slice(seen.spans.length))
        seen.spans.push({
          name: span.name,
          trace: span.spanContext().traceId,
          tokens: span.attributes['gen_ai.usage.input_tokens'],
          request: seen.pages.length,
        })
    })
  } finally {
    await server.close?.()
    remove()
  }
  return seen
}

function copyOf(messages: UIMessage[]): UIMessage[] {
  return JSON.parse(JSON.stringify(messages)) as UIMessage[]
}

async function converse(
  page: ChatPage,
  { questions }: Program,
  afterRequest: () => Promise<void>,
): Promise<void> {
  let approves = false
  for (const [at, question] of questions.entries()) {
    const asked = page.messages.findLast(({ role }) => role === 'user')
    const message = { text: `question ${at}`, files: question.hasPhoto ? [photo] : [] }
    if (question.action === 'regenerate' && asked) await page.regenerate()
    else {
      approves = question.approves
      await page.sendMessage(
        question.action === 'edit' && asked ? { ...message, messageId: asked.id } : message,
      )
    }
    await afterRequest()
    for (let requests = 1; requests < maxRequests && (await answerCalls(page, approves)); requests++) {
      await page.sendMessage()
      await afterRequest()
    }
  }
}

/** False if no call waits for the page. */
async function answerCalls(page: ChatPage, approved: boolean): Promise<boolean> {
  const open = (page.lastMessage?.parts ?? [])
    .filter(isToolUIPart)
    .filter(
      ({ state, type }) =>
        state === 'approval-requested' || (state === 'input-available' && type === 'tool-locate'),
    )
  for (const { approval, toolCallId } of open)
    if (approval === undefined) await page.addToolOutput({ tool: 'locate', toolCallId, output: 'Oslo' })
    else await page.addToolApprovalResponse({ id: approval.id, approved, reason: 'my choice' })
  return open.length > 0
}

function serverAlone(app: App): Server {
  let ended: Promise<void> | undefined
  return {
    async route(request) {
      const { messages } = (await request.json()) as { messages: UIMessage[] }
      const stream = await answer({ ...app, durable: (settings) => settings }, messages)
      // As in the SDK's guide, the answer is read to its end even if the page leaves.
      const consumeSseStream = ({ stream: copy }: { stream: ReadableStream<string> }) =>
        void (ended = copy.pipeTo(new WritableStream()))
      return createUIMessageStreamResponse({ stream, consumeSseStream })
    },
    settle: async () => await ended,
  }
}

/** A crash closes the client in mid-work, and a deploy lets its steps finish. Then another client takes over. */
async function serverOnAlthing({ onEnd, ...app }: App): Promise<Server> {
  const world = createNodeWorld({ dataFolder: '.', logger: { log() {} } })
  const store = await openLocalStore({ world })
  const start = () => {
    const althing = new Althing(keptOpen(store), world, { accept: ['durable'] })
    const chat = openChat(althing, 'chat', {
      answer: ({ messages, durable }) =>
        answer(
          {
            ...app,
            durable: (settings) =>
              durable<typeof settings>(settings, { modelStep: { backoff: { first: 1 } } }),
          },
          messages,
        ),
      onEnd,
      ...(app.program.masksErrors && { onError: maskError }),
    })
    return { althing, chat }
  }
  let current = Promise.resolve(start())
  async function retried<T>(call: (process: Awaited<typeof current>) => Promise<T>): Promise<T> {
    const used = current
    return await call(await used).catch((error: unknown) =>
      used === current ? Promise.reject(error) : retried(call),
    )
  }
  return {
    route: (request) => retried(({ chat }) => chat.handle(request.clone(), { user: 'ada' })),
    // A failed turn is saved after its page has got the error. The next request waits for that in the same way.
    settle: () =>
      retried(async ({ althing, chat }) => {
        for (const { id } of (await althing.workflows.search({ name: 'chat' })).runs)
          await chat.turns.result(id).catch(() => {})
        await chat.stop('ada', 'chat-1')
      }),
    fail(kind) {
      if (kind !== 'crash' && kind !== 'deploy') return
      current = current.then(async ({ althing, chat }) => {
        if (kind === 'deploy') await chat.close()
        await althing.close()
        return start()
      })
    },
    async close() {
      try {
        await (await current).althing.close()
      } finally {
        await store.close()
      }
    },
  }
}
