// The instrumentation must be loaded before gRPC.

import { GrpcInstrumentation } from "@opentelemetry/instrumentation-grpc";
import { NodeTracerProvider } from "@opentelemetry/sdk-trace-node";

const provider = new NodeTracerProvider();
provider.register();
new GrpcInstrumentation().setTracerProvider(provider);

export const tracer = provider.getTracer("test");
