import { type ArgumentsHost, Catch, type ExceptionFilter, HttpException } from '@nestjs/common'
import { BaseExceptionFilter } from '@nestjs/core'
import { outageReply } from '../outage-reply.ts'
import type { WebReply } from '../visit.ts'

/** Answers 503 to the errors of an outage or overload. NestJS sees no other error pass through it. */
export function outageFilter(adapter: unknown): ExceptionFilter {
  // A `@Locked` method throws its 503 as an `HttpException`.
  const replyTo = (error: unknown): WebReply | undefined =>
    outageReply(error instanceof HttpException && error.getStatus() === 503 ? error.cause : error)
  class OutageFilter extends BaseExceptionFilter {
    static override [Symbol.hasInstance](error: unknown): boolean {
      return replyTo(error) !== undefined
    }

    override catch(error: unknown, host: ArgumentsHost): void {
      if (host.getType() !== 'http') throw error
      const { status, headers, body } = replyTo(error) as WebReply
      const response = host
        .switchToHttp()
        .getResponse<{ headersSent?: boolean; header?(...field: unknown[]): unknown }>()
      if (response.headersSent !== true) response.header?.('retry-after', headers['retry-after'])
      const own = new HttpException(JSON.parse(Buffer.from(body).toString()), status)
      super.catch(error instanceof HttpException ? error : own, host)
    }
  }
  Catch(OutageFilter)(OutageFilter)
  return new OutageFilter(adapter as never)
}
