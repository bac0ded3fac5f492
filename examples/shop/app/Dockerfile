FROM python:3-slim AS checked
WORKDIR /app
COPY *.py ./
RUN python -m compileall -q .

FROM python:3-slim
WORKDIR /app
COPY --from=checked /app /app
USER nobody
ENV PYTHONUNBUFFERED=1
CMD ["python", "web.py"]
