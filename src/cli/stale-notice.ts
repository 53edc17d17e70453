/** Warns that an answer was read without a quorum. It uses stderr, so that scripts can still parse the answer. */
export function noteStale(): void {
  process.stderr.write('althing: STALE: the store has no quorum. This is its last known state\n')
}

export function noteIfStale<Answer>(answer: Answer): Answer {
  if ((answer as { readonly stale?: unknown } | undefined)?.stale === true) noteStale()
  return answer
}
