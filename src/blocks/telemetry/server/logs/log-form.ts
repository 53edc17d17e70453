// The schemas of a log line and of a log search, for the HTTP API and the CLI.
import { z } from 'zod'
import type { Describes } from '../../../../core/block/operation.ts'
import type { LogLine } from '../../logs/log-line.ts'
import { optional, namedObject } from '../../../../core/block/operation-fields.ts'

const level = z.enum(['debug', 'info', 'warn', 'error'])

export const logLine = namedObject('LogLine', {
  atMs: z.number().describe('time of the log line, in milliseconds since the Unix epoch'),
  level,
  message: z.string(),
  service: z.string(),
  instance: z.string().describe('the process that wrote the log line'),
  fields: z.record(z.string(), z.union([z.string(), z.number(), z.boolean()])),
  traceId: optional.string('trace id of the request that wrote the line'),
  spanId: z.string().optional(),
}) satisfies Describes<LogLine>

export const logQuestion = {
  text: z.string().max(256).optional().describe('text to find in the message or in a field'),
  service: z.string().max(256).optional().describe('only lines from this service'),
  level: level.optional().describe('minimum log level'),
  trace: z.string().max(32).optional().describe('only lines with this trace id'),
  sinceMs: z.number().min(0).optional().describe('earliest time, in milliseconds since the Unix epoch'),
  untilMs: z.number().min(0).optional().describe('latest time, in milliseconds since the Unix epoch'),
  limit: z.number().int().min(1).max(5_000).default(200).describe('maximum number of results, newest first'),
}

export const logQuestionForm = z.object(logQuestion) /** A log search. An absent field matches all lines. */
export type LogQuestion = z.output<typeof logQuestionForm>
