import { failedCondition, wantedSpan } from '../../../src/server/http/content-conditions.ts'
import { type FuzzTarget, PropertyViolation } from '../fuzz-target.ts'

const seeds = ['bytes=0-4\n"v1"', 'bytes=-300\nW/"v1", "v2"', 'bytes=99-\n*', 'bytes=1-2,5-6\n"v0"']

/** `Range` and a list of tags, a line each: a range is never empty and lies within the file, and only a header that names the tag matches it. */
export function rangeTarget(): FuzzTarget {
  const run = (input: Buffer): string => {
    const [range = '', tags = ''] = input.toString('latin1').split('\n')
    const kinds = [0, 1, 100].map((size) => {
      const span = wantedSpan({ range }, { size, etag: 'v1' })
      if (typeof span !== 'object') return span ?? 'whole'
      if (span.start >= 0 && span.start < span.end && span.end <= size) return 'part'
      throw new PropertyViolation('range', `${span.start} to ${span.end} of ${size} bytes`)
    })
    const failed = failedCondition({ 'if-match': tags }, 'v1')
    if (failed === undefined && tags.trim() !== '*' && !tags.includes('"v1"'))
      throw new PropertyViolation('condition', 'a header without the tag matches it')
    return `accepted ${kinds.join(' ')} ${failed}`
  }
  return {
    name: 'http-range',
    area: 'http',
    share: 0.2,
    maxInputBytes: 200,
    seeds: seeds.map((text) => Buffer.from(text)),
    run,
  }
}
