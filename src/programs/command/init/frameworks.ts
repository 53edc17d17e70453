export const frameworks = ['express', 'fastify', 'hono', 'nest'] as const

export type Framework = (typeof frameworks)[number]

interface Needs {
  readonly dependencies: readonly string[]
  readonly devDependencies?: readonly string[]
  readonly compilerOptions?: Readonly<Record<string, boolean>>
}

/** The packages and compiler options that a service from `althing init` needs for each web framework. */
export const needsOf: Readonly<Record<Framework | 'next', Needs>> = {
  express: { dependencies: ['express'], devDependencies: ['@types/express'] },
  fastify: { dependencies: ['fastify'] },
  hono: { dependencies: ['@hono/node-server', 'hono'] },
  nest: {
    dependencies: ['@nestjs/common', '@nestjs/core', '@nestjs/platform-express', 'reflect-metadata', 'rxjs'],
    compilerOptions: { experimentalDecorators: true, emitDecoratorMetadata: true },
  },
  next: { dependencies: ['pg'], devDependencies: ['@types/pg'] },
}
