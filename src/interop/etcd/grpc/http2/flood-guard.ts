import { TokenBucket } from '../../../../core/base/token-bucket.ts'
import type { Clock } from '../../../../core/contracts/world.ts'
import type { FrameWriter } from './frame-writer.ts'
import { Http2Error } from './frames.ts'

/** Enough to cancel every call of a full connection twice. */
const maxPoints = 20_000
const pointsPerMs = 1
/** Clients answer DATA with updates of both windows, and with a ping that measures the bandwidth. */
const pointsPerReplyFrame = 4

// A token bucket for the HTTP/2 frames that carry no request: pings, settings, resets, window updates, empty and
// unknown frames. Each costs the client points, which time and replies earn back.
export class FloodGuard {
  readonly #clock: Clock
  readonly #writer: Pick<FrameWriter, 'replyFrames'>
  readonly #points = new TokenBucket({ tokensMax: maxPoints, tokensPerMs: 1 })

  constructor(clock: Clock, writer: Pick<FrameWriter, 'replyFrames'>) {
    this.#clock = clock
    this.#writer = writer
  }

  /** Charges for a frame. Throws an `Http2Error` when the client has no points left. */
  spend(points = 1): void {
    // The bucket's clock is the total of all points earned, so that replies refill it as time does.
    const earned = this.#clock.monotonicMs() * pointsPerMs + this.#writer.replyFrames * pointsPerReplyFrame
    if (this.#points.take(earned, points) > 0)
      throw new Http2Error('enhanceYourCalm', 'the client sent too many HTTP/2 frames that carry no request')
  }
}
