import { openS3 } from '../../src/blocks/files/adapters/s3/open-s3.ts'
import { quietWorld } from '../../src/engines/open/open-engine.ts'
import { credentials, startEndpoint } from '../../src/interop/s3/s3-endpoint.test-support.ts'
import { describeBlobConformance } from './register.ts'

const capabilities = {
  durability: 'disk',
  conditionalWrites: true,
  verifiesReads: false,
  partBytesMin: 5 * 2 ** 20,
} as const

describeBlobConformance('S3 at our own endpoint', { capabilities }, async () => {
  const world = quietWorld('.')
  const bed = await startEndpoint()
  const s3 = await openS3(world, { url: `s3://media/conformance?endpoint=${bed.origin}`, credentials })
  return {
    world,
    open: () => s3.openBlobs(),
    async [Symbol.asyncDispose]() {
      await s3.close()
      await bed.close()
    },
  }
})
