import { z } from 'zod'
import type { Describes } from '../../../../core/block/operation.ts'
import type { LogLine } from '../../logs/log-line.ts'
import type { LogQuestion } from './log-store.ts'

const level = z.enum(['debug', 'info', 'warn', 'error'])

export const logLine = z
  .object({
    atMs: z.number().describe('since 1970'),
    level,
    message: z.string(),
    service: z.string(),
    instance: z.string().describe('which of its processes'),
    fields: z.record(z.string(), z.union([z.string(), z.number(), z.boolean()])),
    traceId: z.string().optional().describe('of the request in whose course it was written'),
    spanId: z.string().optional(),
  })
  .meta({ id: 'LogLine' }) satisfies Describes<LogLine>

export const logQuestion = {
  text: z.string().max(256).optional().describe('part of the message or of a field'),
  service: z.string().max(256).optional().describe('name of the service that wrote it'),
  level: level.optional().describe('this one and worse'),
  trace: z.string().max(32).optional().describe('id of a trace'),
  sinceMs: z.number().min(0).optional().describe('in milliseconds since 1970'),
  untilMs: z.number().min(0).optional().describe('in milliseconds since 1970'),
  limit: z.number().int().min(1).max(5_000).default(200).describe('the newest so many'),
}

export const logQuestionForm = z.object(logQuestion) satisfies z.ZodType<LogQuestion>
