import type { z } from 'zod'
import { maskedText } from '../../../core/base/masking.ts'
import type { Fields, Operation, Sent } from '../../../core/block/operation.ts'
import { AlthingError, refusal } from '../../../core/contracts/errors.ts'
import { backEndOf } from '../adapters/otlp-receiver.ts'

const timeoutMs = 30_000

/** Wraps a read, so that it goes to the console at `$ALTHING_OTLP` if the store has no nodes to ask. */
export function orAtConsole<Input extends Fields, Answer extends z.ZodType>(
  operation: Operation<Input, Answer>,
  path = operation.http?.slice('GET '.length) ?? '',
): Operation<Input, Answer> {
  const run: typeof operation.run = async (context, input, call) => {
    const to = context.ask === undefined && process.env['ALTHING_OTLP'] && backEndOf(undefined, 'traces')
    if (!to) return await operation.run(context, input, call)
    const route = path.replace(/\{(\w+)\}/, (_, name: string) => String(input[name]))
    const url = new URL(`${to.url.replace(/\/+$/, '')}/api/v1${route}`)
    for (const [name, value] of Object.entries(input))
      if (value !== undefined && !path.includes(`{${name}}`)) url.searchParams.set(name, String(value))
    const subject = `the console at ${maskedText(to.url)} (ALTHING_OTLP)`
    const { request } = await import('undici')
    const options = { headers: { ...to.headers }, headersTimeout: timeoutMs, bodyTimeout: timeoutMs }
    const response = await request(url, options).catch((cause: unknown) => {
      throw new AlthingError('unavailable', `${subject} does not answer`, { cause })
    })
    const body: unknown = await response.body.json().catch(() => undefined)
    if (response.statusCode === 200 && body !== undefined) return body as Sent<z.output<Answer>>
    const reason =
      (body as { error?: Error } | undefined)?.error?.message ?? 'it may be another kind of server'
    throw refusal(
      response.statusCode === 404 ? 'not-found' : 'failed',
      `${subject} answered ${response.statusCode}: ${reason}`,
    )
  }
  return { ...operation, run }
}
