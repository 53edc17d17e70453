// The schemas of a span, a trace summary and a trace search, for the HTTP API and the CLI.
import { z } from 'zod'
import type { Describes } from '../../../../core/block/operation.ts'
import type { Span } from '../../tracing/span.ts'
import { optional, namedObject } from '../../../../core/block/operation-fields.ts'

const spanIds = { traceId: z.string(), spanId: z.string() }

export const spanForm = namedObject('Span', {
  ...spanIds,
  parentId: optional.string('id of the parent span; absent for the root span'),
  name: z.string(),
  kind: z.enum(['internal', 'server', 'client', 'producer', 'consumer']),
  service: z.string(),
  instance: z.string().describe('the process that recorded the span'),
  startMs: z.number().describe('start time, in milliseconds since the Unix epoch'),
  durationMs: z.number(),
  error: optional.string('error message, if the span failed'),
  attributes: z.record(z.string(), z.union([z.string(), z.number(), z.boolean()])),
  links: z.array(z.object(spanIds)).describe('linked spans, which caused this one without waiting for it'),
}) satisfies Describes<Span>

export const traceSummary = namedObject('TraceSummary', {
  traceId: z.string(),
  name: z.string().describe('name of the root span'),
  service: z.string(),
  subject: optional.string('subject of the root span, such as a queue or a key'),
  startMs: z.number().describe('start time, in milliseconds since the Unix epoch'),
  durationMs: z.number(),
  services: z.array(z.string()),
  spans: z.number().int(),
  failed: z.number().int().describe('number of failed spans'),
  error: z.string().optional(),
  hasRoot: z.boolean().describe('false if the root span has not arrived'),
})

export const maxTraces = 1_000

const defaultLimit = 50

export const traceQuestion = {
  service: z.string().max(256).optional().describe('only traces that involve this service'),
  operation: z
    .string()
    .max(256)
    .optional()
    .describe(
      'show only traces with a span whose name or subject (such as a queue or key) contains this text',
    ),
  attribute: z
    .string()
    .max(1_024)
    .optional()
    .describe('show only traces with this span attribute: NAME=VALUE, or NAME for any value'),
  outcome: optional.enum(
    ['succeeded', 'failed', 'remarkable'],
    "'failed' shows traces with a failed span; 'remarkable' also shows unusually slow traces",
  ),
  durationMsMin: z.number().min(0).optional().describe('minimum duration of the trace, in milliseconds'),
  durationMsMax: z.number().min(0).optional().describe('maximum duration of the trace, in milliseconds'),
  sinceMs: z.number().min(0).optional().describe('earliest start time, in milliseconds since the Unix epoch'),
  untilMs: z.number().min(0).optional().describe('latest start time, in milliseconds since the Unix epoch'),
  limit: z
    .number()
    .int()
    .min(1)
    .max(maxTraces)
    .default(defaultLimit)
    .describe('maximum number of results, newest first'),
}

export const traceQuestionForm =
  z.object(traceQuestion) /** A trace search. An absent field matches all traces. */
export type TraceQuestion = z.output<typeof traceQuestionForm>
