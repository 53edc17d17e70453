import { z } from 'zod'

/** A body of OTLP, unpacked, as it is handed to the part of the node that keeps what is in it. */
export const otlpBody = z.object({ body: z.instanceof(Uint8Array), format: z.enum(['protobuf', 'json']) })
