import { level } from '../levels/level.ts'
import { openLocalBed } from './beds/local-bed.ts'
import { describeConformance } from './register.ts'

const capabilities = {
  linearizable: true,
  leaseSurvivesFailover: true,
  timeAuthority: 'server',
  leaseExpiryResolutionMs: 50,
  fencing: true,
  watchResume: true,
  exactlyOnce: true,
} as const

// It is the engine of `file:` without a disk.
if (level === 'long')
  describeConformance(
    'memory:',
    { capabilities: { ...capabilities, durability: 'memory' }, abilities: ['bulk-renewal', 'broadcast'] },
    () => openLocalBed('memory'),
  )

describeConformance(
  'file:',
  {
    capabilities: { ...capabilities, durability: 'disk' },
    abilities: ['bulk-renewal', 'broadcast', 'restart'],
  },
  () => openLocalBed('file'),
)
