import { expect, test } from 'vitest'
import { StoreAudit } from './store-audit.ts'

function auditOf(...posts: (readonly [author: string, turn: number, call: number])[]): StoreAudit {
  const audit = new StoreAudit(1_000)
  for (const [author, turn, call] of posts)
    audit.add(
      `/althing/actors/agora/data/1/${author}`,
      JSON.stringify({ author, text: `${call} words`, retryKey: `turn ${turn}` }),
    )
  return audit
}

test('a post is doubled if its text or its turn has another', () => {
  expect(auditOf(['ada', 1, 7], ['ada', 2, 8], ['bob', 1, 9])).toMatchObject({
    doubledPosts: 0,
    posts: { count: 3 },
  })
  expect(auditOf(['ada', 1, 7], ['ada', 1, 8]).doubledPosts).toBe(1)
  expect(auditOf(['ada', 1, 7], ['ada', 2, 7]).doubledPosts).toBe(1)
})

test('an agent is stuck if its turn began before the last kill', () => {
  const audit = auditOf()
  for (const now of [{ turn: 1 }, { turn: 1, sinceMs: 999 }, { turn: 1, sinceMs: 1_001 }])
    audit.add('/actors/agora.minds/now/ada', JSON.stringify(now))
  expect(audit.stuck).toBe(1)
})
