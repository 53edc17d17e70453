import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { consensusProtocols } from '../../protocols/consensus.ts'
import { measureDecision } from './decision-costs.test-support.ts'

const page = readFileSync(new URL('../../../docs/internals/consensus.md', import.meta.url), 'utf8')
const row = (...cells: unknown[]) => `| ${cells.join(' | ')} |`

test.for([4, 7, 16, 31, 64])('a decision of %i members costs what the page says', (nodes) => {
  const costs = consensusProtocols.map((protocol) => measureDecision(protocol, nodes))
  expect(page).toContain(
    row(nodes, ...costs.map((cost) => `${cost.messagesInStream} / ${cost.messagesAlone}`)),
  )
  expect(page).toContain(row('delays until the leader applies', ...costs.map((cost) => cost.delaysToLeader)))
  expect(page).toContain(row('delays until all apply', ...costs.map((cost) => cost.delaysToAll)))
})
