Rails.application.routes.draw do
  resources :accounts, only: %i[create show]
  post "deposits", to: "accounts#deposit"
end
