import { promisify } from 'node:util'
import { gunzip } from 'node:zlib'
import { z } from 'zod'
import { errorText } from '../../../core/base/error-text.ts'
import { invalidArgument, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { countsForm } from './counts/count-store.ts'
import { receiverHeader, rejectedSpans } from '../otlp/otlp-messages.ts'
import type { OtlpFormat } from '../otlp/otlp-codec.ts'
import { bytesRoute, jsonRoute, type Route } from '../../../server/http/route.ts'
import type { HttpPlugin } from '../../../server/http/http-plugin.ts'
import { startConsoleTelemetry } from './console-telemetry.ts'
import type { StoreContext } from '../../../server/http/store-context.ts'

/** The largest body, also after decompression. Decoding that much takes the node a few tenths of a second. */
const maxBytes = 2 * 1_024 * 1_024
const unpack = promisify(gunzip)

const formats: Readonly<Record<string, OtlpFormat>> = {
  'application/x-protobuf': 'protobuf',
  'application/json': 'json',
}

/** The HTTP routes to which programs send their telemetry, mostly in OpenTelemetry's protocol (OTLP/HTTP). */
function otlpRoutes({ node }: StoreContext): Route[] {
  return [
    otlpRoute(node, {
      at: 'POST /v1/traces',
      id: 'sendTraces',
      tag: 'traces',
      summary: 'Ingest spans over OTLP',
      call: 'telemetry.add',
    }),
    otlpRoute(node, {
      at: 'POST /v1/logs',
      id: 'sendLogs',
      tag: 'logs',
      summary: 'Ingest log lines over OTLP',
      call: 'telemetry.logs.add',
    }),
    otlpRoute(node, {
      at: 'POST /v1/metrics',
      id: 'sendFigures',
      tag: 'figures',
      summary: 'Ingest counter increments over OTLP (monotonic sums with delta temporality)',
      call: 'telemetry.figures.add',
      refused: ['rejectedDataPoints', 'only monotonic sums with delta temporality are accepted'],
    }),
    jsonRoute({
      at: 'POST /api/v1/latency/counts',
      id: 'sendCounts',
      needsNoToken: true,
      isQuiet: true,
      tag: 'traces',
      summary: 'Ingest the requests, jobs, workflows and actor calls that a process has counted',
      body: { json: countsForm, bytesMax: maxBytes },
      answer: { json: z.object({}) },
      handle: ({ body }) => node.operate('telemetry.counts.add', body),
    }),
    jsonRoute({
      at: 'POST /api/v1/traces/chosen',
      id: 'chooseTraces',
      needsNoToken: true,
      isQuiet: true,
      tag: 'traces',
      summary: 'Report the trace ids that a process has sampled, and fetch those that others have sampled',
      body: {
        json: z.strictObject({
          ids: z.array(z.string().length(32)).max(1_000),
          mark: z.string().max(64).optional().describe('cursor from the previous response'),
        }),
        bytesMax: 64 * 1_024,
      },
      answer: { json: z.object({ ids: z.array(z.string()), mark: z.string() }) },
      handle: ({ body }) => node.operate('telemetry.choose', body),
    }),
  ]
}

interface OtlpRoute {
  readonly at: `POST /${string}`
  readonly id: string
  readonly tag: string
  readonly summary: string
  /** The node's call that takes the body, and returns how many of its items were rejected. */
  readonly call: string
  /** OTLP's JSON field for the number of rejected items, and the reason to report. */
  readonly refused?: readonly [field: string, reason: string]
}

const refusedSpans = ['rejectedSpans', 'ids that are not valid, or a trace of over 10,000 spans'] as const

function otlpRoute(node: StoreContext['node'], { call, refused, ...route }: OtlpRoute): Route {
  const [field, errorMessage] = refused ?? refusedSpans
  return bytesRoute({
    ...route,
    needsNoToken: true,
    isQuiet: true,
    description:
      'Accepts protocol buffers or JSON, according to Content-Type, optionally compressed with gzip.',
    body: { bytesMax: maxBytes },
    answer: { json: z.object({}) },
    handle: async ({ body, context }) => {
      const { headers } = context.req.raw
      const format = formatOf(headers.get('content-type'))
      const rejected = await blamingSender(async () =>
        node.operate(call, { body: await unpacked(body, headers.get('content-encoding')), format }),
      )
      const count = Number(rejected)
      if (format === 'json') return count === 0 ? {} : { partialSuccess: { [field]: count, errorMessage } }
      const answer = count === 0 ? {} : { partialSuccess: { rejectedSpans: count, errorMessage } }
      return new Response(Uint8Array.from(rejectedSpans.encode(answer)), {
        headers: { 'Content-Type': 'application/x-protobuf', [receiverHeader]: '1' },
      })
    },
  })
}

function formatOf(contentType: string | null): OtlpFormat {
  const format = formats[contentType?.split(';', 1)[0]?.trim().toLowerCase() ?? '']
  if (format !== undefined) return format
  throw invalidArgument('Content-Type', contentType ?? 'absent', Object.keys(formats).join(' or '))
}

async function unpacked(body: Uint8Array, encoding: string | null): Promise<Uint8Array> {
  if (encoding === null || encoding === 'identity') return body
  if (encoding !== 'gzip') throw invalidArgument('Content-Encoding', encoding, 'gzip, or absent')
  try {
    return await unpack(body, { maxOutputLength: maxBytes })
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ERR_BUFFER_TOO_LARGE')
      throw refusal('too-large', `the body is over ${maxBytes} bytes when unpacked`)
    throw refusal('invalid-argument', `the body cannot be unpacked: ${errorText(error)}`)
  }
}

/** Reports a malformed body as the sender's mistake, `invalid-argument`, instead of as `corrupt`. */
async function blamingSender<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    throw isAlthingError(error, 'corrupt') ? refusal('invalid-argument', error.message) : error
  }
}

export const plugin: HttpPlugin = { routes: otlpRoutes, startInConsole: startConsoleTelemetry }
