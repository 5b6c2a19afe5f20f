model_list:
  - model_name: chat
    litellm_params:
      model: openai/gpt-4o
      api_base: http://127.0.0.1:4100/v1 # provider.py
      api_key: unused
    model_info:
      semaphore:
        name: "litellm:chat:{key}" # {key} is a hash of the caller's API key
        capacity: 5 # parallel requests across all replicas
        wait: 60 # seconds in the queue before a 429
        fail_open: false # if semserver is unavailable: false returns 503, true runs without a permit

  - model_name: mini
    litellm_params:
      model: openai/gpt-4o-mini
      api_base: http://127.0.0.1:4100/v1
      api_key: unused
    model_info:
      semaphore:
        name: "litellm:mini" # one limit for all callers
        group: "{key}" # of which each API key gets a fair share
        capacity: 100
        rpm: 570 # requests per minute, 5 % below the provider's limit
        tpm: 90000 # tokens per minute, 10 % below the provider's limit
        wait: 60

litellm_settings:
  callbacks: [semserver_limit.limiter]

general_settings:
  cancel_on_disconnect: true # a caller that disconnects leaves the queue
