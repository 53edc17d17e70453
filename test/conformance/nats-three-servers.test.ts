import { describeNats } from './describe-nats.ts'

describeNats('NATS on three servers', 3, [
  'bulk-renewal',
  'broadcast',
  'clients',
  'restart',
  'cut',
  'failover',
])
