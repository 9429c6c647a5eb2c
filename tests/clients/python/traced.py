"""A collector for OTLP over gRPC and HTTP, and a bot that submits orders in spans of the OpenTelemetry SDK.

Prints one JSON line with the collector's ports, then one for each span and metric that it receives. Each line of standard input is
`{"url", "order"}`: the bot posts the order there, and prints its own span.
"""

import http.server
import json
import sys
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import grpc
from opentelemetry.propagate import inject
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc
from opentelemetry.sdk.trace import TracerProvider

OUTPUT = threading.Lock()


def show(**line):
    with OUTPUT:
        print(json.dumps(line), flush=True)


def texts(attributes):
    return {attribute.key: attribute.value.string_value for attribute in attributes}


class Traces(trace_service_pb2_grpc.TraceServiceServicer):
    def Export(self, request, context):
        login = dict(context.invocation_metadata()).get("x-login")
        for resource in request.resource_spans:
            node = texts(resource.resource.attributes)["service.instance.id"]
            for span in (span for scope in resource.scope_spans for span in scope.spans):
                ids = {"trace": span.trace_id.hex(), "id": span.span_id.hex(), "parent": span.parent_span_id.hex()}
                show(span=span.name, node=node, has_login=login is not None, whole=f"{resource.resource}{span}", **ids)
        return trace_service_pb2.ExportTraceServiceResponse()


class Metrics(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        request = ExportMetricsServiceRequest.FromString(self.rfile.read(int(self.headers["content-length"])))
        for metric in request.resource_metrics[0].scope_metrics[0].metrics:
            for point in metric.histogram.data_points:
                show(histogram=metric.name, path=self.path, count=point.count, buckets=sum(point.bucket_counts))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


def main():
    traces = grpc.server(ThreadPoolExecutor(4))
    trace_service_pb2_grpc.add_TraceServiceServicer_to_server(Traces(), traces)
    metrics = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Metrics)
    show(grpc=traces.add_insecure_port("127.0.0.1:0"), http=metrics.server_port)
    traces.start()
    threading.Thread(target=metrics.serve_forever, daemon=True).start()
    tracer = TracerProvider().get_tracer("bot")
    for request in map(json.loads, sys.stdin):
        with tracer.start_as_current_span("bot") as span:
            headers = {"content-type": "application/json", "x-note": request["order"]["trader"]}
            inject(headers)
            post = urllib.request.Request(request["url"], json.dumps(request["order"]).encode(), headers)
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(post).read()
        ids = span.get_span_context()
        show(span="bot", node="bot", trace=f"{ids.trace_id:032x}", id=f"{ids.span_id:016x}", parent="")


main()
