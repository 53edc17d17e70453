interface Metadata {
  defineMetadata(key: unknown, value: unknown, target: object): void
  getMetadata(key: unknown, target: object): unknown
  getOwnMetadataKeys(target: object): unknown[]
}

/** NestJS has loaded `reflect-metadata`, which adds these. */
export function metadata(): Metadata {
  return Reflect as unknown as Metadata
}
