import { z } from 'zod'

/** The decompressed body of an OTLP request, as the HTTP route passes it to the node's telemetry calls. */
export const otlpBody = z.object({ body: z.instanceof(Uint8Array), format: z.enum(['protobuf', 'json']) })
